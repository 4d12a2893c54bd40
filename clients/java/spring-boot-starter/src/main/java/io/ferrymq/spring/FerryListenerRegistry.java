package io.ferrymq.spring;

import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Session;
import org.springframework.jms.config.JmsListenerContainerFactory;
import org.springframework.jms.config.JmsListenerEndpoint;
import org.springframework.jms.config.JmsListenerEndpointRegistry;
import org.springframework.jms.listener.AbstractMessageListenerContainer;
import org.springframework.jms.listener.MessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;

/** Makes the exception of each registered listener the cause of its dead letter, as {@link FerryListenerContainer} does for one. */
public class FerryListenerRegistry extends JmsListenerEndpointRegistry {
    @Override
    protected MessageListenerContainer createListenerContainer(JmsListenerEndpoint endpoint, JmsListenerContainerFactory<?> factory) {
        MessageListenerContainer made = super.createListenerContainer(endpoint, factory);
        if (made instanceof AbstractMessageListenerContainer container && container.getMessageListener() != null) {
            container.setupMessageListener(new Recorder(container.getMessageListener()));
        }
        return made;
    }

    private record Recorder(Object listener) implements SessionAwareMessageListener<Message> {
        @Override
        @SuppressWarnings("unchecked") // Spring passes any message to such a listener too.
        public void onMessage(Message message, Session session) throws JMSException {
            try {
                if (listener instanceof SessionAwareMessageListener<?> aware) {
                    ((SessionAwareMessageListener<Message>) aware).onMessage(message, session);
                } else {
                    ((MessageListener) listener).onMessage(message);
                }
            } catch (JMSException | RuntimeException | Error failure) {
                FerryListenerContainer.note(failure);
                throw failure;
            }
        }
    }
}
