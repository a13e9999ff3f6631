import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * A producer with default settings fills transactions at full speed. A read_committed consumer must
 * get exactly the committed records, in order.
 */
public class Load {
    static final int PARTITIONS = 4, TRANSACTIONS = 12, RECORDS = 5_000;

    static boolean aborted(int transaction) { return transaction % 4 == 2; }

    static void produce(String topic) throws Exception {
        var settings = Answers.settings("transactional.id", Answers.name("load"));
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (int transaction = 0; transaction < TRANSACTIONS; transaction++) {
                producer.beginTransaction();
                var sent = new ArrayList<Future<RecordMetadata>>();
                for (int i = 0; i < RECORDS; i++)
                    sent.add(producer.send(new ProducerRecord<>(topic, i % PARTITIONS, "" + transaction, i + "x".repeat(100))));
                if (aborted(transaction)) {
                    // Wait until all are in the log, so that the consumer has to filter them out.
                    for (var one : sent) one.get();
                    producer.abortTransaction();
                } else producer.commitTransaction();
            }
        }
    }

    static List<String> read(String topic, int partition) {
        var settings = Answers.settings("isolation.level", "read_committed");
        var got = new ArrayList<String>();
        var place = new TopicPartition(topic, partition);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(place));
            consumer.seekToBeginning(List.of(place));
            long end = consumer.endOffsets(List.of(place)).get(place);
            for (long until = System.currentTimeMillis() + 60_000; consumer.position(place) < end && System.currentTimeMillis() < until; )
                for (var record : consumer.poll(Duration.ofMillis(200)))
                    got.add(record.key() + " " + record.value().replace("x", ""));
        }
        return got;
    }

    public static void main(String[] args) throws Exception {
        Answers.servers = args[0];
        Answers.prefix = args[1];
        Answers.admin = Pipeline.admin();
        String topic = Answers.name("load");
        Answers.admin.createTopics(List.of(new NewTopic(topic, Optional.of(PARTITIONS), Optional.empty()))).all().get();
        produce(topic);
        for (int partition = 0; partition < PARTITIONS; partition++) {
            int first = partition;
            var expected = IntStream.range(0, TRANSACTIONS).filter(transaction -> !aborted(transaction)).boxed()
                .flatMap(transaction -> IntStream.iterate(first, i -> i < RECORDS, i -> i + PARTITIONS).mapToObj(i -> transaction + " " + i)).toList();
            var got = read(topic, partition);
            Pipeline.check(got.equals(expected), "partition " + partition + " holds " + got.size() + " of " + expected.size() + " records, or not in order");
        }
        System.exit(0);
    }
}
