package io.ferrymq.spring;

import io.ferrymq.jms.FerryConnectionFactory;
import io.ferrymq.jms.FerryXAConnectionFactory;
import io.ferrymq.jms.ccdt.Ccdt;
import jakarta.jms.ConnectionFactory;
import java.io.IOException;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;
import org.apache.qpid.jms.JmsConnectionExtensions;
import org.springframework.beans.BeanWrapper;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.boot.jms.XAConnectionFactoryWrapper;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.core.io.Resource;
import org.springframework.jms.config.JmsListenerConfigUtils;
import org.springframework.jms.connection.CachingConnectionFactory;

/**
 * Connects Spring's JMS support to {@code ferrymq.queue-manager}. The application's own beans take precedence.
 *
 * <p>Spring Boot 3 and 4 have their JMS classes in different packages, so this refers to those by name.
 */
@AutoConfiguration(beforeName = {FerryAutoConfiguration.BOOT_3 + "JmsAutoConfiguration", FerryAutoConfiguration.BOOT_4 + "JmsAutoConfiguration"})
public class FerryAutoConfiguration {
    static final String BOOT_3 = "org.springframework.boot.autoconfigure.jms.";
    static final String BOOT_4 = "org.springframework.boot.jms.autoconfigure.";

    /**
     * Listeners are transacted unless the application says otherwise. Beside a JTA transaction manager, Spring Boot would have them
     * acknowledge on receipt, which loses a failed message unless the connection factory enlists its sessions. With one that does, Spring
     * would also commit each session itself, which a pool refuses.
     */
    @Bean
    static BeanPostProcessor ferryTransactedListeners(ConfigurableListableBeanFactory beans) {
        List<String> types = List.of(BOOT_3 + "JmsProperties", BOOT_4 + "JmsProperties");
        return new BeanPostProcessor() {
            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                if (types.contains(bean.getClass().getName()) && !enlists(beans)) {
                    BeanWrapper properties = PropertyAccessorFactory.forBeanPropertyAccess(bean);
                    if (properties.getPropertyValue("listener.session.transacted") == null) {
                        properties.setPropertyValue("listener.session.transacted", true);
                    }
                }
                return bean;
            }
        };
    }

    /** Whether {@link #jmsConnectionFactory} is in use, with XA. */
    private static boolean enlists(ConfigurableListableBeanFactory beans) {
        String name = "jmsConnectionFactory";
        return beans.getBeanNamesForType(XAConnectionFactoryWrapper.class).length > 0 && beans.containsBeanDefinition(name)
                && FerryAutoConfiguration.class.getName().equals(beans.getBeanDefinition(name).getFactoryBeanName());
    }

    /** Every listener passes the registry, whichever factory makes its container. */
    @Bean
    static BeanFactoryPostProcessor ferryListenerRegistry() {
        String name = JmsListenerConfigUtils.JMS_LISTENER_ENDPOINT_REGISTRY_BEAN_NAME;
        return beans -> {
            if (beans instanceof BeanDefinitionRegistry definitions && definitions.containsBeanDefinition(name)) {
                definitions.removeBeanDefinition(name);
                definitions.registerBeanDefinition(name, new RootBeanDefinition(FerryListenerRegistry.class));
            }
        };
    }

    /**
     * Each property of {@link FerryConnectionFactory} can be set below {@code ferrymq}, and so can {@code ssl-bundle}. An unknown one stops
     * the application. The factory uses XA if a transaction manager supplies a wrapper.
     */
    @Bean
    @ConditionalOnMissingBean
    ConnectionFactory jmsConnectionFactory(ConfigurableApplicationContext context, ObjectProvider<XAConnectionFactoryWrapper> wrappers) throws Exception {
        XAConnectionFactoryWrapper wrapper = wrappers.getIfAvailable();
        FerryConnectionFactory factory = wrapper == null ? new FerryConnectionFactory() : new FerryXAConnectionFactory();
        Binder binder = Binder.get(context.getEnvironment());
        configure(factory, binder, context);
        // This event precedes the stop of the listeners, which would wait for the reconnect. Child contexts pass theirs on.
        context.addApplicationListener((ApplicationListener<?>) event -> {
            if (event instanceof ContextClosedEvent && context.equals(event.getSource())) {
                factory.stopReconnecting();
            }
        });
        if (factory instanceof FerryXAConnectionFactory xa) {
            return wrapper.wrapConnectionFactory(xa);
        }
        if (!binder.bind("spring.jms.cache.enabled", Boolean.class).orElse(true)) {
            return factory;
        }
        CachingConnectionFactory caching = new CachingConnectionFactory(factory);
        caching.setCacheConsumers(binder.bind("spring.jms.cache.consumers", Boolean.class).orElse(false));
        binder.bind("spring.jms.cache.producers", Boolean.class).ifBound(caching::setCacheProducers);
        binder.bind("spring.jms.cache.session-cache-size", Integer.class).ifBound(caching::setSessionCacheSize);
        return caching;
    }

    private static void configure(FerryConnectionFactory factory, Binder binder, ConfigurableApplicationContext context) {
        factory.setApplicationName(context.getEnvironment().getProperty("spring.application.name"));
        BindHandler strict = new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter());
        binder.bind("ferrymq.ssl-bundle", Bindable.of(String.class), strict).ifBound(name -> {
            SslBundles bundles = context.getBean(SslBundles.class);
            // An unknown name fails now. Later look-ups get a reloaded bundle.
            bundles.getBundle(name);
            factory.setExtension(JmsConnectionExtensions.SSL_CONTEXT.toString(), (connection, uri) -> bundles.getBundle(name).createSslContext());
        });
        binder.bind("ferrymq", Bindable.ofInstance(factory), strict);
        // Spring binds this variable of admin.env, which no client applies to a table.
        if (factory.getConnName() == null && Objects.equals(factory.getChannel(), System.getenv("FERRYMQ_CHANNEL"))) {
            factory.setChannel(null);
        }
        // A single letter before the colon is a drive.
        if (factory.getCcdt() != null && factory.getCcdt().matches("(?i)(?!file:|https?:)[a-z][\\w+.-]+:.*")) {
            factory.loadCcdtFrom(new ResourceTable(context.getResource(factory.getCcdt())));
        }
        if (factory.getCcdt() == null && factory.getConnName() == null && Stream.of("MQSERVER", "MQCCDTURL", "MQCHLLIB", "MQCHLTAB").noneMatch(System.getenv()::containsKey)) {
            for (String prefix : List.of("ibm.mq", "spring.activemq", "spring.artemis")) {
                if (binder.bind(prefix, Bindable.mapOf(String.class, Object.class)).isBound()) {
                    throw new IllegalStateException("FerryMQ does not read the properties below " + prefix + "; set ferrymq.conn-name and ferrymq.channel, or ferrymq.ccdt."
                            + " See \"Properties of other starters\" in docs/reference/jms.md");
                }
            }
        }
    }

    private record ResourceTable(Resource resource) implements Ccdt.Source {
        @Override
        public byte[] read() throws IOException {
            return resource.getContentAsByteArray();
        }

        @Override
        public String toString() {
            return resource.getDescription();
        }
    }
}
