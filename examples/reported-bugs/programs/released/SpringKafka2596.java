// Copies orders to invoices with Spring Kafka, and retries a failed record without seeking.
import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.event.ConsumerStoppedEvent;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.listener.MessageListener;
import org.springframework.util.backoff.FixedBackOff;

public class SpringKafka2596 {
    private static final long POLL_TIMEOUT_MS = 60_000;

    public static void main(String[] args) {
        String brokers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        var producers = new DefaultKafkaProducerFactory<>(
                Map.of("bootstrap.servers", brokers, "acks", "all"),
                new StringSerializer(),
                new StringSerializer());
        var consumers = new DefaultKafkaConsumerFactory<>(
                Map.of("bootstrap.servers", brokers, "auto.offset.reset", "earliest"),
                new StringDeserializer(),
                new StringDeserializer());
        var template = new KafkaTemplate<>(producers);
        MessageListener<String, String> bill =
                order -> template.send("invoices", order.key(), order.value()).join();

        var properties = new ContainerProperties("orders");
        properties.setGroupId("billing");
        properties.setPollTimeout(POLL_TIMEOUT_MS);
        properties.setMessageListener(bill);

        var forever = new FixedBackOff(1000, FixedBackOff.UNLIMITED_ATTEMPTS);
        var retry = new DefaultErrorHandler(forever);
        retry.setSeekAfterError(false);

        var container = new KafkaMessageListenerContainer<>(consumers, properties);
        container.setCommonErrorHandler(retry);
        container.setApplicationEventPublisher(event -> {
            if (event instanceof ConsumerStoppedEvent stopped
                    && stopped.getReason() != ConsumerStoppedEvent.Reason.NORMAL) {
                Runtime.getRuntime().halt(1);
            }
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            container.stop();
            producers.destroy();
        }));
        container.start();
    }
}
