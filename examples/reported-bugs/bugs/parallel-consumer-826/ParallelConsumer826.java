// Copies orders to invoices with the Parallel Consumer, and closes it at SIGTERM.
import io.confluent.parallelconsumer.ParallelConsumerOptions;
import io.confluent.parallelconsumer.ParallelStreamProcessor;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class ParallelConsumer826 {
    public static void main(String[] args) throws InterruptedException {
        String brokers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        var producer = new KafkaProducer<String, String>(Map.of(
                "bootstrap.servers", brokers,
                "acks", "all",
                "key.serializer", StringSerializer.class,
                "value.serializer", StringSerializer.class));
        var consumer = new KafkaConsumer<String, String>(Map.of(
                "bootstrap.servers", brokers,
                "group.id", "billing",
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false,
                "key.deserializer", StringDeserializer.class,
                "value.deserializer", StringDeserializer.class));
        var processor = ParallelStreamProcessor.createEosStreamProcessor(
                ParallelConsumerOptions.<String, String>builder().consumer(consumer).build());
        processor.subscribe(List.of("orders"));
        processor.poll(context -> bill(producer, context.getSingleConsumerRecord()));
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            processor.close();
            producer.close();
        }));

        // A processor that has failed does not recover, so the service exits and is restarted.
        while (!processor.isClosedOrFailed()) {
            Thread.sleep(Duration.ofSeconds(1));
        }
        System.exit(1);
    }

    // Returns after the invoice is written. After an exception, the processor retries the order.
    private static void bill(
            Producer<String, String> producer, ConsumerRecord<String, String> order) {
        try {
            producer.send(new ProducerRecord<>("invoices", order.key(), order.value())).get();
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException(error);
        } catch (ExecutionException error) {
            throw new IllegalStateException(error);
        }
    }
}
