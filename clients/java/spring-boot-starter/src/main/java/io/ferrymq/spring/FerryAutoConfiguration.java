package io.ferrymq.spring;

import io.ferrymq.jms.FerryConnectionFactory;
import io.ferrymq.jms.FerryXAConnectionFactory;
import jakarta.jms.ConnectionFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.boot.jms.ConnectionFactoryUnwrapper;
import org.springframework.boot.jms.XAConnectionFactoryWrapper;
import org.springframework.boot.jms.autoconfigure.DefaultJmsListenerContainerFactoryConfigurer;
import org.springframework.boot.jms.autoconfigure.JmsAutoConfiguration;
import org.springframework.boot.jms.autoconfigure.JmsProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;
import org.springframework.jms.config.DefaultJmsListenerContainerFactory;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/** Connects Spring's JMS support through {@code ferrymq.ccdt} to {@code ferrymq.queue-manager}. The application's own beans take precedence. */
@AutoConfiguration(before = JmsAutoConfiguration.class)
@EnableConfigurationProperties(JmsProperties.class)
public class FerryAutoConfiguration {
    /**
     * Listeners are transacted unless the application says otherwise. Beside a JTA transaction manager, Spring Boot would have them
     * acknowledge on receipt, which loses a failed message unless the connection factory enlists its sessions.
     */
    @Bean
    static BeanPostProcessor ferryTransactedListeners() {
        return new BeanPostProcessor() {
            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                if (bean instanceof JmsProperties jms && jms.getListener().getSession().getTransacted() == null) {
                    jms.getListener().getSession().setTransacted(true);
                }
                return bean;
            }
        };
    }

    /**
     * Each property of {@link FerryConnectionFactory} can be set below {@code ferrymq}. An unknown one stops the application.
     * The factory uses XA if a transaction manager supplies a wrapper.
     */
    @Bean
    @ConditionalOnMissingBean
    ConnectionFactory jmsConnectionFactory(Environment environment, JmsProperties properties, ObjectProvider<XAConnectionFactoryWrapper> wrappers) throws Exception {
        XAConnectionFactoryWrapper wrapper = wrappers.getIfAvailable();
        FerryConnectionFactory factory = wrapper == null ? new FerryConnectionFactory() : new FerryXAConnectionFactory();
        BindHandler strict = new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter());
        Binder.get(environment).bind("ferrymq", Bindable.ofInstance(factory), strict);
        if (factory instanceof FerryXAConnectionFactory xa) {
            return wrapper.wrapConnectionFactory(xa);
        }
        JmsProperties.Cache cache = properties.getCache();
        if (!cache.isEnabled()) {
            return factory;
        }
        CachingConnectionFactory caching = new CachingConnectionFactory(factory);
        caching.setCacheConsumers(cache.isConsumers());
        caching.setCacheProducers(cache.isProducers());
        caching.setSessionCacheSize(cache.getSessionCacheSize());
        return caching;
    }

    @Bean
    @ConditionalOnSingleCandidate(ConnectionFactory.class)
    @ConditionalOnMissingBean(name = "jmsListenerContainerFactory")
    DefaultJmsListenerContainerFactory jmsListenerContainerFactory(DefaultJmsListenerContainerFactoryConfigurer configurer, ConnectionFactory connections) {
        DefaultJmsListenerContainerFactory containers = new DefaultJmsListenerContainerFactory() {
            @Override
            protected DefaultMessageListenerContainer createContainerInstance() {
                return new FerryListenerContainer();
            }
        };
        configurer.configure(containers, ConnectionFactoryUnwrapper.unwrapCaching(connections));
        return containers;
    }
}
