import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * A produce response is delayed, all records are deleted, and a follower that missed them becomes the leader.
 * The producer's retry is then written again. Control: no records are deleted.
 */
class Idempotence extends Cluster {
    static final String TOPIC = "orders";
    static final TopicPartition PARTITION = new TopicPartition(TOPIC, 0);
    /** The values received by a consumer that runs for the whole test. */
    static final List<String> given = new CopyOnWriteArrayList<>();

    static void consume() {
        var settings = settings(at(1, 2, 3), "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(PARTITION));
            while (true)
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    say("consumer: is given %s at offset %d", record.value(), record.offset());
                    given.add(record.value());
                }
        }
    }

    static void awaitGiven(String value) throws Exception {
        for (int i = 0; i < 1_200 && !given.contains(value); i++) Thread.sleep(50);
        if (!given.contains(value)) undecided("the consumer is not given %s within 60 s", value);
    }

    static void delete() throws Exception {
        // Use a separate client, because a broker handles one request per connection at a time.
        var everything = Map.of(PARTITION, RecordsToDelete.beforeOffset(-1));
        Admin.create(settings(at(1))).deleteRecords(everything, new DeleteRecordsOptions().timeoutMs(90_000));
        try (var admin = Admin.create(settings(at(1)))) {
            long start = 0;
            for (int i = 0; i < 600 && start < 2; i++, Thread.sleep(100))
                start = admin.listOffsets(Map.of(PARTITION, OffsetSpec.earliest())).partitionResult(PARTITION).get().offset();
            if (start < 2) undecided("the log still starts at %d after 60 s", start);
            say("DeleteRecords: the log starts at offset %d", start);
        }
    }

    public static void main(String[] args) throws Exception {
        port = Integer.parseInt(args[0]);
        boolean control = args[1].equals("control");
        create(Admin.create(settings(at(3))), TOPIC, List.of(1, 2, 3), Map.of("min.insync.replicas", "2"));
        var consumer = new Thread(Idempotence::consume);
        consumer.setDaemon(true);
        consumer.start();
        // Kafka's defaults: idempotent, acks=all.
        var producer = producer(at(1, 2, 3), "client.id", "application");
        send(producer, PARTITION, "A");
        awaitGiven("A");

        command("cut 1 broker-2-fetcher");
        command("hold 1 application");
        say("broker 2 is cut off from its leader, broker 1; answers to the producer are late; it sends X, once");
        Future<RecordMetadata> sent = producer.send(new ProducerRecord<>(TOPIC, 0, null, "X"));
        await("the ISR shrinks", 3, TOPIC, view -> view.isr().equals(List.of(1, 3)));
        awaitGiven("X");
        if (!control) delete();
        command("free 1 broker-2-fetcher");
        await("broker 2 has caught up", 3, TOPIC, view -> view.isr().size() == 3);
        Thread.sleep(1_000);
        if (sent.isDone()) undecided("the producer has its answer already");

        command("kill 1");
        say("broker 1 is killed, and its answer with it");
        await("a clean election", 3, TOPIC, view -> view.leader() == 2);
        say("producer: X acknowledged at offset %d", sent.get(90, TimeUnit.SECONDS).offset());
        send(producer, PARTITION, "Y");
        awaitGiven("Y");
        int times = Collections.frequency(given, "X");
        end(times > 1, "one idempotent producer sent A, X, Y, each once; one consumer was given %s", given);
    }
}
