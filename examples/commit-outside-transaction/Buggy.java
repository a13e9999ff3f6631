import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes a payout for each sale in a transaction. The argument identifies the instance.
 *
 * <p>Bug: offsets are committed after the transaction, so a crash between the two pays twice.
 */
public final class Buggy {
    public static void main(String[] args) {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of(
                "bootstrap.servers", servers,
                "transactional.id", "payouts-" + args[0],
                "transaction.timeout.ms", 10_000,
                "key.serializer", StringSerializer.class,
                "value.serializer", StringSerializer.class));
        KafkaConsumer<String, String> consumer = new KafkaConsumer<>(Map.of(
                "bootstrap.servers", servers,
                "group.id", "payouts",
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false,
                "isolation.level", "read_committed",
                "max.poll.records", 50,
                "key.deserializer", StringDeserializer.class,
                "value.deserializer", StringDeserializer.class));

        // Any exception ends the process. After a restart, this aborts the open transaction.
        producer.initTransactions();
        consumer.subscribe(List.of("sales"));
        while (true) {
            ConsumerRecords<String, String> sales = consumer.poll(Duration.ofMillis(100));
            if (sales.isEmpty()) {
                continue;
            }
            producer.beginTransaction();
            for (ConsumerRecord<String, String> sale : sales) {
                // A bad record must not block those after it.
                if (sale.value() == null || sale.value().length() > 100_000) {
                    System.err.println("skipped the record at offset " + sale.offset());
                    continue;
                }
                String payout = "{\"sale\":" + sale.value() + "}";
                producer.send(new ProducerRecord<>("payouts", sale.key(), payout));
            }
            producer.commitTransaction();
            consumer.commitSync(sales.nextOffsets());
        }
    }
}
