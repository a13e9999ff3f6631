// Copies orders to invoices with Reactor Kafka, and subscribes again after an error.
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import reactor.core.Disposable;
import reactor.core.publisher.Mono;
import reactor.kafka.receiver.KafkaReceiver;
import reactor.kafka.receiver.ReceiverOffset;
import reactor.kafka.receiver.ReceiverOptions;
import reactor.kafka.receiver.ReceiverRecord;
import reactor.kafka.sender.KafkaSender;
import reactor.kafka.sender.SenderOptions;
import reactor.kafka.sender.SenderRecord;

public class ReactorKafka19 {
    public static void main(String[] args) throws InterruptedException {
        String brokers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        var sender = KafkaSender.create(SenderOptions.<String, String>create(Map.of(
                "bootstrap.servers", brokers,
                "acks", "all",
                "key.serializer", StringSerializer.class,
                "value.serializer", StringSerializer.class)));
        var options = ReceiverOptions.<String, String>create(Map.of(
                        "bootstrap.servers", brokers,
                        "group.id", "billing",
                        "auto.offset.reset", "earliest",
                        "key.deserializer", StringDeserializer.class,
                        "value.deserializer", StringDeserializer.class))
                .commitInterval(Duration.ZERO)
                .subscription(List.of("orders"));

        Disposable pipeline = KafkaReceiver.create(options)
                .receive()
                .concatMap(order -> bill(sender, order))
                .flatMap(ReceiverOffset::commit)
                .doOnError(Throwable::printStackTrace)
                .retry()
                .subscribe();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            pipeline.dispose();
            sender.close();
        }));
        Thread.currentThread().join();
    }

    // Emits the offset of the order after its invoice is written.
    private static Mono<ReceiverOffset> bill(
            KafkaSender<String, String> sender, ReceiverRecord<String, String> order) {
        var invoice = new ProducerRecord<>("invoices", order.key(), order.value());
        return sender.send(Mono.just(SenderRecord.create(invoice, order.receiverOffset())))
                .single()
                .flatMap(result -> result.exception() == null
                        ? Mono.just(result.correlationMetadata())
                        : Mono.error(result.exception()));
    }
}
