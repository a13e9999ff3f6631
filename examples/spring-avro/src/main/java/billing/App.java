package billing;

import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** Writes an invoice for each order. The profile selects {@link Buggy} or {@link Fixed}. */
@SpringBootApplication
public class App {
    private static final Schema INVOICE = SchemaBuilder.record("billing.Invoice").fields()
            .requiredString("order")
            .requiredLong("total")
            .endRecord();

    private final KafkaTemplate<String, GenericRecord> kafka;

    App(KafkaTemplate<String, GenericRecord> kafka) {
        this.kafka = kafka;
    }

    @KafkaListener(topics = "orders")
    void bill(ConsumerRecord<String, GenericRecord> order) {
        if (order.value() == null) {
            return;
        }
        var invoice = new GenericRecordBuilder(INVOICE)
                .set("order", order.value().get("id"))
                .set("total", order.value().get("amount"))
                .build();
        kafka.send("invoices", order.key(), invoice).join();
    }

    public static void main(String[] args) {
        SpringApplication.run(App.class, args);
    }
}
