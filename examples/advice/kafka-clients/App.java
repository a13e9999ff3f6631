import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Copies orders to invoices. */
public final class App {
    private App() {}

    public static void main(String[] arguments) throws Exception {
        String brokers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        Properties writing = new Properties();
        writing.put("bootstrap.servers", brokers);
        writing.put("acks", "1");
        Properties reading = new Properties();
        reading.put("bootstrap.servers", brokers);
        reading.put("group.id", "shop");
        reading.put("auto.offset.reset", "earliest");
        reading.put("enable.auto.commit", "false");
        var writer = new ByteArraySerializer();
        var reader = new ByteArrayDeserializer();
        try (var producer = new KafkaProducer<>(writing, writer, writer);
                var consumer = new KafkaConsumer<>(reading, reader, reader)) {
            consumer.subscribe(List.of("orders"));
            while (true) {
                List<Future<?>> results = new ArrayList<>();
                for (var order : consumer.poll(Duration.ofMillis(500))) {
                    var invoice = new ProducerRecord<>("invoices", order.key(), order.value());
                    results.add(producer.send(invoice));
                }
                for (Future<?> result : results) {
                    result.get();
                }
                if (!results.isEmpty()) {
                    consumer.commitSync();
                }
            }
        }
    }
}
