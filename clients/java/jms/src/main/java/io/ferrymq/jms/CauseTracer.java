package io.ferrymq.jms;

import org.apache.qpid.jms.tracing.JmsTracer;
import org.apache.qpid.jms.tracing.TraceableMessage;

/** Notes the exceptions of listeners, which Qpid JMS shows only to its tracer. */
record CauseTracer(JmsTracer next) implements JmsTracer {
    private static final ThreadLocal<FerryXASession> DELIVERING = new ThreadLocal<>();

    /** This thread is about to call a listener of that session. */
    static void noteDelivery(FerryXASession session) {
        DELIVERING.set(session);
    }

    @Override
    public void asyncDeliveryComplete(TraceableMessage message, DeliveryOutcome outcome, Throwable failure) {
        FerryXASession session = DELIVERING.get();
        if (session != null) {
            DELIVERING.remove();
        }
        if (failure != null) {
            FailureCause.set(failure);
            if (session != null) {
                session.returnStrayWork(failure);
            }
        } else if (session != null) {
            session.commitStrayWork();
        }
        next.asyncDeliveryComplete(message, outcome, failure);
    }

    @Override
    public void asyncDeliveryInit(TraceableMessage message, String address) {
        next.asyncDeliveryInit(message, address);
    }

    @Override
    public void initSend(TraceableMessage message, String address) {
        next.initSend(message, address);
    }

    @Override
    public void completeSend(TraceableMessage message, String outcome) {
        next.completeSend(message, outcome);
    }

    @Override
    public void syncReceive(TraceableMessage message, String address, DeliveryOutcome outcome) {
        next.syncReceive(message, address, outcome);
    }

    @Override
    public void close() {
        next.close();
    }
}
