package io.ferrymq.tests;

import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import javax.transaction.xa.Xid;

/** An Xid of format 7. */
record TestXid(String name) implements Xid {
    @Override
    public int getFormatId() {
        return 7;
    }

    @Override
    public byte[] getGlobalTransactionId() {
        return name.getBytes(StandardCharsets.UTF_8);
    }

    @Override
    public byte[] getBranchQualifier() {
        return new byte[] {(byte) 0xab};
    }

    @Override
    public String toString() {
        return "7:" + HexFormat.of().formatHex(getGlobalTransactionId()) + ":ab";
    }
}
