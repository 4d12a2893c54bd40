package io.ferrymq.jms;

import java.math.BigInteger;
import java.util.List;
import org.apache.qpid.proton.amqp.Binary;

/**
 * The queue manager that a network connection has reached.
 *
 * @param unitBase the number from which it derives the ids of units of work
 * @param members the ids of its uniform cluster's members, if it asks them before it stores a repeated send
 * @param checksRepeats whether it reads the age of a repeated send
 */
record Origin(Route route, String name, String id, BigInteger unitBase, List<String> members, boolean checksRepeats) {
    /** If so, it knows the sends and subscriptions of {@code earlier}. Either of them may have joined or left the uniform cluster since. */
    boolean isSameQueueManagerOrCluster(Origin earlier) {
        return id.equals(earlier.id) || members.contains(earlier.id) || !members.isEmpty() && earlier.members.contains(id);
    }

    String unitOfWork(Binary transaction) {
        return "%032x".formatted(unitBase.xor(new BigInteger(1, transaction.getArray(), transaction.getArrayOffset(), transaction.getLength())));
    }
}
