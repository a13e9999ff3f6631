package payments;

import java.util.Objects;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.stereotype.Component;

/** Saves a payment for each order. Spring's default error handler skips an order that fails. */
@Component
class OrderListener {
    record Order(String id, long amount) {
        Order {
            Objects.requireNonNull(id);
        }
    }

    private final Payments payments;

    OrderListener(Payments payments) {
        this.payments = payments;
    }

    @KafkaListener(topics = "orders")
    void onOrder(Order order) {
        payments.save(new Payment(order.id(), order.amount()));
    }
}
