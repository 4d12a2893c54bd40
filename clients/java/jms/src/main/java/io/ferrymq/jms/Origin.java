package io.ferrymq.jms;

import java.math.BigInteger;
import org.apache.qpid.proton.amqp.Binary;

/** The queue manager that a network connection has reached, and the number from which it derives the ids of units of work. */
record Origin(Route route, String name, String id, BigInteger unitBase) {
    String unitOfWork(Binary transaction) {
        return "%032x".formatted(unitBase.xor(new BigInteger(1, transaction.getArray(), transaction.getArrayOffset(), transaction.getLength())));
    }
}
