package io.ferrymq.spring;

import io.ferrymq.jms.FerryConnectionFactory;
import jakarta.jms.ConnectionFactory;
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
    /** Each property of {@link FerryConnectionFactory} can be set below {@code ferrymq}. An unknown one stops the application. */
    @Bean
    @ConditionalOnMissingBean
    ConnectionFactory jmsConnectionFactory(Environment environment, JmsProperties properties) {
        FerryConnectionFactory factory = new FerryConnectionFactory();
        BindHandler strict = new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter());
        Binder.get(environment).bind("ferrymq", Bindable.ofInstance(factory), strict);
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
