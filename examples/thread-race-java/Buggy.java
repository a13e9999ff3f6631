import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Gets a quote for each order on two threads, and sends the quotes of each poll together.
 *
 * <p>Bug: while one worker logs, the other can add a quote, which the first then overwrites.
 */
public final class Buggy {
    private static volatile List<String> pending = List.of();

    private static void handle(String order) {
        if (order == null || order.length() > 100_000) {
            System.err.println("skipped a bad record");
            return;
        }
        // Stands in for a call to the carrier.
        LockSupport.parkNanos(ThreadLocalRandom.current().nextLong(10_000_000, 200_000_000));
        add("{\"order\":" + order + "}");
    }

    private static void add(String quote) {
        List<String> quotes = new ArrayList<>(pending);
        quotes.add(quote);
        System.out.println(quotes.size() + " quotes are pending");
        pending = quotes;
    }

    public static void main(String[] args) throws ExecutionException, InterruptedException {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        KafkaProducer<String, String> producer = new KafkaProducer<>(Map.of(
                "bootstrap.servers", servers,
                "key.serializer", StringSerializer.class,
                "value.serializer", StringSerializer.class));
        KafkaConsumer<String, String> consumer = new KafkaConsumer<>(Map.of(
                "bootstrap.servers", servers,
                "group.id", "quotes",
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false,
                "isolation.level", "read_committed",
                "max.poll.records", 20,
                "key.deserializer", StringDeserializer.class,
                "value.deserializer", StringDeserializer.class));

        // These are daemon threads, so any exception ends the process.
        ExecutorService workers = new ForkJoinPool(2);
        consumer.subscribe(List.of("orders"));
        while (true) {
            List<Future<?>> tasks = new ArrayList<>();
            consumer.poll(Duration.ofSeconds(1))
                    .forEach(order -> tasks.add(workers.submit(() -> handle(order.value()))));
            if (tasks.isEmpty()) {
                continue;
            }
            for (Future<?> task : tasks) {
                task.get();
            }
            for (String quote : pending) {
                producer.send(new ProducerRecord<>("quotes", quote)).get();
            }
            pending = List.of();
            consumer.commitSync();
        }
    }
}
