package io.ferrymq.jms.ccdt;

import java.util.List;

/**
 * One entry of a table: a CLNTCONN definition.
 *
 * @param index its position, which tells equal entries apart
 * @param reconnect DEFRECON: yes, no, queueManager or disabled
 * @param cipherSpec SSLCIPH; blank is plain text
 * @param certificateLabel CERTLABL; blank is none
 * @param messageLengthMax MAXMSGL in bytes; 0 is none
 * @param unusable why no connection may be made through it; blank if one may
 */
public record Channel(int index, String name, List<Address> addresses, String queueManager, int weight, boolean preferred,
        String reconnect, String cipherSpec, String peerName, String certificateLabel, int messageLengthMax, String unusable) {
    static final String NAME_PATTERN = "[A-Za-z0-9._/%]{1,20}";
    static final String QUEUE_MANAGER_PATTERN = "[A-Za-z0-9._/%]{0,48}";
}
