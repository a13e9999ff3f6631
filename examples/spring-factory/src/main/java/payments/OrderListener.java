package payments;

import java.util.Objects;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.stereotype.Component;

/** Stores a payment for each order. */
@Component
class OrderListener {
    record Order(String id, long amount) {
        Order {
            Objects.requireNonNull(id);
        }
    }

    private final JdbcTemplate database;

    OrderListener(JdbcTemplate database) {
        this.database = database;
    }

    @KafkaListener(topics = "orders")
    void onOrder(Order order) {
        database.update(
                "INSERT INTO payments (order_id, amount) VALUES (?, ?) ON CONFLICT DO NOTHING",
                order.id(), order.amount());
    }
}
