package example;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.stereotype.Component;

@Component
class OrderListener {
    private static final Logger LOG = LoggerFactory.getLogger(OrderListener.class);
    private static final Path CATALOGUE = Path.of("catalogue.txt");

    /** The order and its shipment are one transaction. An exception rolls it back. */
    @JmsListener(destination = "SHOP.ORDERS")
    @SendTo("SHOP.SHIPMENTS")
    String process(String product, @Header("JMSXDeliveryCount") int attempt) throws IOException {
        LOG.info("Order for {}, attempt {}", product, attempt);
        if (!Files.readAllLines(CATALOGUE).contains(product)) {
            throw new IllegalArgumentException(product + " is not in " + CATALOGUE);
        }
        return "shipped " + product;
    }
}
