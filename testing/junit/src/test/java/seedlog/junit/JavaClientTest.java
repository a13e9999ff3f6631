package seedlog.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLongArray;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests that the Java client keeps working while leaders and coordinators fail. */
@Seedlog(topics = "orders:4", set = {"claims.lost=0", "claims.skipped=0", "claims.duplicated=0"})
@Timeout(120)
class JavaClientTest {
    /** The producer of each partition uses one codec. */
    private static final List<String> CODECS = List.of("gzip", "snappy", "lz4", "zstd");

    /** Names and commands. Each fault waits for a request, so it can only fire during traffic. */
    private static final String[][] FAULTS = {
        {"leader-election", "leader-election topic=orders partition=0 on=Produce"},
        {"leader", "on Produce topic=orders partition=0 name=leader do crash leader(orders-0)"},
        {"coordinator-move", "coordinator-move group=billing on=OffsetCommit"},
        {"group", "on OffsetCommit name=group do crash group_coordinator(billing)"},
    };

    private final AtomicLongArray sent = new AtomicLongArray(CODECS.size());
    private final AtomicLongArray read = new AtomicLongArray(CODECS.size());
    private volatile boolean producing = true;
    private volatile boolean consuming = true;

    @Test
    void producersAndAGroupKeepWorking(Cluster cluster) throws Exception {
        var threads = Executors.newCachedThreadPool();
        var producers = new ArrayList<Future<?>>();
        CODECS.forEach(codec -> producers.add(threads.submit(() -> produce(cluster, codec))));
        var consumer = threads.submit(() -> consume(cluster));
        try {
            runFaults(cluster);
            producing = false;
            for (var producer : producers) {
                producer.get();
            }
            waitForCommits(cluster, 0);
        } finally {
            producing = consuming = false;
            threads.shutdown();
            // An error of a client explains a wait that timed out.
            consumer.get();
            for (var producer : producers) {
                producer.get();
            }
        }
        assertEquals(sent.toString(), read.toString());
        Report report = cluster.report();
        assertEquals("held", report.verdict());
        assertTrue(report.totals().acknowledged() > 0);
        assertEquals(0, report.totals().lost());
        assertEquals(0, report.totals().skipped());
    }

    @Test
    void aTransactionCommitsAcrossACoordinatorCrash(Cluster cluster) {
        cluster.inject("on EndTxn name=end do crash transaction_coordinator(payments)");
        try (var producer = producer(cluster, "transactional.id", "payments");
                var consumer = consumer(cluster)) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("orders", 17L));
            producer.commitTransaction();
            cluster.wait("fired(end) == 1", Duration.ofSeconds(1));
            var values = new ArrayList<Long>();
            consumer.poll(Duration.ofSeconds(30)).forEach(record -> values.add(record.value()));
            assertEquals(List.of(17L), values);
        }
    }

    private void runFaults(Cluster cluster) {
        waitForCommits(cluster, 3);
        for (String[] fault : FAULTS) {
            cluster.inject(fault[1]);
            cluster.wait("fired(" + fault[0] + ") == 1");
            waitForCommits(cluster, 3);
            for (var broker : cluster.state().brokers()) {
                if (broker.state().equals("down")) {
                    cluster.inject("start " + broker.name());
                    cluster.wait("isr(orders-0) has " + broker.name());
                }
            }
        }
        cluster.wait("starts(b1) > 1 or starts(b2) > 1 or starts(b3) > 1");
    }

    private void waitForCommits(Cluster cluster, int more) {
        for (int p = 0; p < CODECS.size(); p++) {
            cluster.wait("offset(billing, orders-" + p + ") >= " + (sent.get(p) + more));
        }
    }

    private Void produce(Cluster cluster, String codec) throws Exception {
        int p = CODECS.indexOf(codec);
        try (var producer = producer(cluster, "compression.type", codec)) {
            for (; producing; sent.incrementAndGet(p)) {
                producer.send(new ProducerRecord<>("orders", p, null, sent.get(p))).get();
                Thread.sleep(20);
            }
        }
        return null;
    }

    private void consume(Cluster cluster) {
        try (var consumer = consumer(cluster)) {
            while (consuming) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    assertEquals(record.offset(), record.value());
                    // A rebalance can repeat earlier offsets.
                    assertTrue(record.offset() <= read.get(record.partition()), "skipped a record");
                    read.compareAndSet(record.partition(), record.offset(), record.offset() + 1);
                }
            }
        }
    }

    private static KafkaProducer<Long, Long> producer(Cluster cluster, String key, String value) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", cluster.bootstrap(),
                "acks", "all",
                "enable.idempotence", true,
                key, value);
        return new KafkaProducer<>(config, new LongSerializer(), new LongSerializer());
    }

    private static KafkaConsumer<Long, Long> consumer(Cluster cluster) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", cluster.bootstrap(),
                "group.id", "billing",
                "auto.offset.reset", "earliest",
                "auto.commit.interval.ms", 100,
                "isolation.level", "read_committed");
        var consumer = new KafkaConsumer<>(config, new LongDeserializer(), new LongDeserializer());
        consumer.subscribe(List.of("orders"));
        return consumer;
    }
}
