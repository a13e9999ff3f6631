import java.io.File;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/**
 * Counts words exactly once with Kafka Streams, using a repartition topic, a store and its
 * changelog. Usage: BOOTSTRAP PREFIX run FOLDER | watch
 */
public class Streams {
    static final int ROUNDS = 2, WORDS = 10, TIMES = 500;

    static KafkaStreams application(String folder) {
        var builder = new StreamsBuilder();
        // Changing the key sends the words through a repartition topic.
        var words = builder.<String, String>stream(Answers.name("lines")).groupBy((key, word) -> word);
        words.count(Materialized.as("counts")).toStream().mapValues(String::valueOf).to(Answers.name("counts"));
        // A windowed store has a changelog with cleanup.policy=compact,delete.
        words.windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofHours(1))).count(Materialized.as("hours"));
        var settings = Answers.settings("application.id", Answers.name("words"), "processing.guarantee", "exactly_once_v2",
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
            "state.dir", folder, "statestore.cache.max.bytes", 0, "num.stream.threads", 2, "auto.offset.reset", "earliest",
            // After a kill, the successor takes over at once as the same static member, and the
            // open transaction soon times out.
            "main.consumer.group.instance.id", "one", "producer.transaction.timeout.ms", 3_000);
        return new KafkaStreams(builder.build(), settings);
    }

    static void run(String folder) throws Exception {
        var application = application(folder);
        var running = new CountDownLatch(1);
        application.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.RUNNING) running.countDown();
        });
        application.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            System.exit(1);
            return null;
        });
        application.start();
        running.await();
        Pipeline.say("running");
        String how = Pipeline.input.readLine();
        Pipeline.check(application.close(Duration.ofSeconds(60)), "it closes");
        // The next instance must restore its state from the changelog.
        if ("and clean up".equals(how)) application.cleanUp();
        Pipeline.say("closed");
    }

    /**
     * Creates the topics. Then writes each round of words on request, and checks that each word
     * yields one count.
     */
    static void watch() throws Exception {
        Answers.admin.createTopics(List.of(new NewTopic(Answers.name("lines"), 2, (short) 1), new NewTopic(Answers.name("counts"), 2, (short) 1))).all().get();
        var settings = Answers.settings("isolation.level", "read_committed", "auto.offset.reset", "earliest", "group.id", Answers.name("watch"));
        var seen = new TreeMap<String, Integer>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
             var producer = new KafkaProducer<>(Answers.settings(), new StringSerializer(), new StringSerializer())) {
            consumer.subscribe(List.of(Answers.name("counts")));
            Pipeline.say("topics");
            for (int round = 1, all = 0; round <= ROUNDS; round++) {
                Pipeline.input.readLine();
                for (int i = 0; i < WORDS * TIMES; i++) producer.send(new ProducerRecord<>(Answers.name("lines"), "" + i, "word-" + i % WORDS));
                boolean some = false;
                for (long until = System.currentTimeMillis() + 120_000; all < round * WORDS * TIMES && System.currentTimeMillis() < until; )
                    for (var record : consumer.poll(Duration.ofMillis(200))) {
                        if (!some) Pipeline.say("some of round " + round);
                        some = true;
                        // Each count must be one higher than the last, which rules out gaps and
                        // duplicates.
                        int count = seen.merge(record.key(), 1, Integer::sum);
                        Pipeline.check(record.value().equals("" + count), record);
                        all++;
                    }
                Pipeline.check(all == round * WORDS * TIMES, all);
                Pipeline.say("round " + round);
            }
        }
    }

    public static void main(String[] args) throws Exception {
        Answers.servers = args[0];
        Answers.prefix = args[1];
        Answers.admin = Pipeline.admin();
        if (args[2].equals("run")) run(args[3]);
        else watch();
        System.exit(0);
    }
}
