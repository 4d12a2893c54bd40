package io.ferrymq.jms;

import java.io.Serializable;
import java.util.HexFormat;
import java.util.Locale;
import javax.transaction.xa.XAException;
import javax.transaction.xa.Xid;

/** An Xid that is compared by value. Its parts are in hexadecimal, and its text is the one that operators see. */
record BranchId(int format, String global, String branch) implements Xid, Serializable {
    private static final HexFormat HEX = HexFormat.of();

    static BranchId of(Xid xid) throws XAException {
        byte[] global = xid == null ? null : xid.getGlobalTransactionId();
        byte[] branch = xid == null ? null : xid.getBranchQualifier();
        if (global == null || branch == null || xid.getFormatId() == -1 || global.length == 0 || global.length > MAXGTRIDSIZE || branch.length > MAXBQUALSIZE) {
            throw FerryXAResource.error(XAException.XAER_INVAL, "an Xid needs a format, a global id of 1 to 64 bytes, and a qualifier of up to 64", null);
        }
        return new BranchId(xid.getFormatId(), HEX.formatHex(global), HEX.formatHex(branch));
    }

    static BranchId parse(String text) {
        String[] parts = text.toLowerCase(Locale.ROOT).split(":", -1);
        return new BranchId(Integer.parseInt(parts[0]), parts[1], parts[2]);
    }

    @Override
    public int getFormatId() {
        return format;
    }

    @Override
    public byte[] getGlobalTransactionId() {
        return HEX.parseHex(global);
    }

    @Override
    public byte[] getBranchQualifier() {
        return HEX.parseHex(branch);
    }

    @Override
    public String toString() {
        return format + ":" + global + ":" + branch;
    }
}
