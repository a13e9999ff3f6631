import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.*;

/**
 * A member joins with the classic protocol, then restarts with the consumer protocol (KIP-848) before the other member
 * has revoked its partition. Control: the member uses the consumer protocol from the start.
 */
class TwoOwners extends Cluster {
    static final String TOPIC = "orders", GROUP = "application";
    static final int ORDERS = 10;
    /** The instances that have processed each order. */
    static final Map<Integer, Set<String>> workers = new ConcurrentSkipListMap<>();

    /** An instance of the application. It takes 3 s per order and commits after each batch. */
    static class Instance extends Thread implements ConsumerRebalanceListener {
        final KafkaConsumer<Integer, String> consumer;
        final Set<Integer> partitions = new ConcurrentSkipListSet<>();
        volatile boolean stops;

        Instance(String name, Object... more) {
            super(name);
            var settings = settings(at(1), more);
            // Each poll returns two orders, one from each partition.
            settings.putAll(Map.of("group.id", GROUP, "max.partition.fetch.bytes", 1_000, "enable.auto.commit", false, "auto.offset.reset", "earliest"));
            consumer = new KafkaConsumer<>(settings, new IntegerDeserializer(), new StringDeserializer());
            setDaemon(true);
            start();
        }

        public void run() {
            consumer.subscribe(List.of(TOPIC), this);
            while (!stops) {
                var orders = consumer.poll(Duration.ofMillis(200));
                for (var order : orders) work(order.partition(), order.key());
                if (!orders.isEmpty()) commit();
            }
            consumer.close();
        }

        void work(int partition, int order) {
            say("%s works on order %d of partition %d", getName(), order, partition);
            workers.computeIfAbsent(order, none -> new ConcurrentSkipListSet<>()).add(getName());
            try {
                Thread.sleep(3_000);
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
        }

        void commit() {
            try {
                consumer.commitSync();
            } catch (RebalanceInProgressException error) {
                // Later polls complete the rebalance, and the next commit covers these offsets.
            }
        }

        public void onPartitionsAssigned(Collection<TopicPartition> given) {
            for (var one : given) partitions.add(one.partition());
            if (!given.isEmpty()) say("%s is given %s", getName(), given);
        }

        public void onPartitionsRevoked(Collection<TopicPartition> taken) {
            commit();
            for (var one : taken) partitions.remove(one.partition());
            if (!taken.isEmpty()) say("%s gives %s up", getName(), taken);
        }
    }

    /** Waits until the group has the given number of members and, unless it is null, the given state. */
    static void until(String what, Admin admin, int members, GroupState state) throws Exception {
        until(what, () -> {
            var group = admin.describeConsumerGroups(List.of(GROUP)).all().get().get(GROUP);
            return group.members().size() == members && (state == null || group.groupState() == state);
        });
    }

    public static void main(String[] args) throws Exception {
        port = Integer.parseInt(args[0]);
        boolean control = args[1].equals("control");
        Object[] old = {"partition.assignment.strategy", CooperativeStickyAssignor.class.getName()};
        var admin = Admin.create(settings(at(1)));
        admin.createTopics(List.of(new NewTopic(TOPIC, 2, (short) 1))).all().get();
        try (var producer = new KafkaProducer<>(settings(at(1)), new IntegerSerializer(), new StringSerializer())) {
            for (int order = 0; order < ORDERS; order++) producer.send(new ProducerRecord<>(TOPIC, order % 2, order, "x".repeat(600))).get();
        }
        var a = new Instance("A", old);
        until("A is at work, in a group of the old protocol", () -> !workers.isEmpty());
        if (!control) {
            var early = new Instance("B", old);
            until("B has joined", admin, 2, GroupState.COMPLETING_REBALANCE);
            until("the round is over: A shall give one partition up, and hears so when it polls again", admin, 2, GroupState.STABLE);
            early.stops = true;
            early.join();
        }
        say("B starts%s with group.protocol=consumer", control ? "" : " again,");
        var b = new Instance("B", "group.protocol", "consumer");
        until("B has joined", admin, 2, null);
        if (a.partitions.size() < 2) undecided("A has given up already");
        until("each order was worked on", () -> workers.size() == ORDERS);
        Thread.sleep(5_000);
        var twice = workers.entrySet().stream().filter(order -> order.getValue().size() > 1).map(Map.Entry::getKey).toList();
        end(!twice.isEmpty(), "of %d orders, A and B have both worked on %s", ORDERS, twice);
    }
}
