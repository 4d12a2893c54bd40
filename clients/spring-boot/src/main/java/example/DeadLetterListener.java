package example;

import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.listener.adapter.JmsResponse;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.stereotype.Component;

@Component
class DeadLetterListener {
    /**
     * Orders the substitute of a failed order, in the transaction that removes the dead letter.
     * The new order names no substitute, so it waits for an operator if it fails too.
     */
    @JmsListener(destination = "SHOP.BACKOUT",
            selector = "JMS_FerryMQ_DeadLetterQueue = 'SHOP.ORDERS' AND substitute IS NOT NULL")
    JmsResponse<String> correct(@Header("substitute") String product) {
        return JmsResponse.forQueue(product, "SHOP.ORDERS");
    }
}
