package io.ferrymq.spring;

import io.ferrymq.jms.FailureCause;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.adapter.ListenerExecutionFailedException;

/** A container to construct by hand. It makes a listener's exception the cause of its dead letter. Spring catches it, so a JMS provider sees only the rollback. */
public class FerryListenerContainer extends DefaultMessageListenerContainer {
    @Override
    protected void invokeListener(Session session, Message message) throws JMSException {
        try {
            super.invokeListener(session, message);
        } catch (JMSException | RuntimeException | Error failure) {
            note(failure);
            throw failure;
        }
    }

    static void note(Throwable failure) {
        FailureCause.set(failure instanceof ListenerExecutionFailedException && failure.getCause() != null ? failure.getCause() : failure);
    }
}
