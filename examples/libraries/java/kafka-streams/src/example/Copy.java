package example;

import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;

/** Copies records with a stateless topology. */
public final class Copy {
    public static void main(String[] args) {
        var row = Row.of(args);
        var settings = new Properties();
        settings.put("bootstrap.servers", row.brokers());
        settings.put("application.id", row.id());
        if (System.getenv("DEFAULT_TIMES") == null) {
            // A replay on Apache Kafka runs in real time, and is quicker with short timeouts.
            settings.put("commit.interval.ms", "1000");
            settings.put("producer.request.timeout.ms", "9000");
            settings.put("producer.delivery.timeout.ms", "10000");
        }
        if (row.changed()) {
            settings.put("production.exception.handler", AlwaysFail.class);
        }
        var builder = new StreamsBuilder();
        builder.stream(row.input(), Consumed.with(Serdes.String(), Serdes.String()))
                .to(row.output());
        var streams = new KafkaStreams(builder.build(), settings);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
