import java.time.Duration;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Writes an invoice for each order with Kafka Streams. The arguments are the processing guarantee
 * and the state directory.
 *
 * <p>With at_least_once, a crash duplicates invoices. With exactly_once_v2, it does not.
 */
public final class App {
    public static void main(String[] args) throws InterruptedException {
        Properties config = new Properties();
        config.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        config.put("application.id", "invoicing");
        config.put("processing.guarantee", args[0]);
        config.put("state.dir", args[1]);
        config.put("commit.interval.ms", 100);

        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(Serdes.String(), Serdes.String()))
                // A bad record must not block those after it.
                .filter((key, order) -> order != null && order.length() <= 100_000)
                .mapValues(order -> "{\"order\":" + order + "}")
                .to("invoices", Produced.with(Serdes.String(), Serdes.String()));

        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        CountDownLatch failed = new CountDownLatch(1);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                failed.countDown();
            }
        });
        Runtime.getRuntime().addShutdownHook(
                new Thread(() -> streams.close(Duration.ofSeconds(5))));
        streams.start();
        failed.await();
        System.exit(1);
    }
}
