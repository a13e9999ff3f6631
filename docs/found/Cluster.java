import java.io.*;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.serialization.*;

/** Shared helpers for the reproductions: timeline output, fault injection commands, and direct broker requests. */
class Cluster {
    static int port;
    static final long start = System.currentTimeMillis();
    static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in));

    static void say(String format, Object... args) {
        System.out.printf("%5.1f s  %s%n", (System.currentTimeMillis() - start) / 1000.0, String.format(format, args));
        System.out.flush();
    }

    /** Sends a command to kafka.py and waits for it to complete: cut|hold|free NODE CLIENT, or kill|start NODE. */
    static synchronized void command(String words) throws IOException {
        System.out.println("> " + words);
        System.out.flush();
        if (!"done".equals(input.readLine())) throw new IOException("not done: " + words);
    }

    /** Returns the advertised client addresses of the brokers, which are proxy ports. */
    static String at(int... brokers) {
        var all = new StringJoiner(",");
        for (int broker : brokers) all.add("127.0.0.1:" + (port + 10 * broker + 6));
        return all.toString();
    }

    static Properties settings(String bootstrap, Object... more) {
        var all = new Properties();
        all.put("bootstrap.servers", bootstrap);
        for (int i = 0; i < more.length; i += 2) all.put(more[i], more[i + 1]);
        return all;
    }

    static KafkaProducer<String, String> producer(String bootstrap, Object... more) {
        return new KafkaProducer<>(settings(bootstrap, more), new StringSerializer(), new StringSerializer());
    }

    /** Sends a record and returns whether it was acknowledged. */
    static boolean send(KafkaProducer<String, String> producer, TopicPartition to, String value) throws Exception {
        try {
            long offset = producer.send(new ProducerRecord<>(to.topic(), to.partition(), null, value)).get(60, TimeUnit.SECONDS).offset();
            say("producer: %s acknowledged at offset %d", value, offset);
            return true;
        } catch (ExecutionException error) {
            say("producer: %s refused: %s", value, error.getCause());
            return false;
        }
    }

    /** Returns the values in a partition, from the beginning to the current end offset. */
    static List<String> read(String bootstrap, TopicPartition from, String isolation) {
        var got = new ArrayList<String>();
        var settings = settings(bootstrap, "isolation.level", isolation);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(from));
            consumer.seekToBeginning(List.of(from));
            long end = consumer.endOffsets(List.of(from)).get(from);
            for (long until = System.currentTimeMillis() + 30_000; consumer.position(from) < end && System.currentTimeMillis() < until; )
                for (var record : consumer.poll(Duration.ofMillis(200))) got.add(record.value());
        }
        return got;
    }

    /** Sends a request directly to one broker. A client library might choose a different broker. */
    static AbstractResponse sendTo(int broker, AbstractRequest request) throws IOException {
        var header = new RequestHeader(request.apiKey(), request.version(), "observer", 1);
        var bytes = request.serializeWithHeader(header);
        try (var socket = new Socket("127.0.0.1", port + 10 * broker + 1)) {
            socket.setSoTimeout(10_000);
            var out = new DataOutputStream(socket.getOutputStream());
            out.writeInt(bytes.remaining());
            out.write(bytes.array(), bytes.arrayOffset() + bytes.position(), bytes.remaining());
            var in = new DataInputStream(socket.getInputStream());
            return AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
        }
    }

    record View(int leader, List<Integer> isr, List<Integer> elr) {
        public String toString() { return "leader " + leader + ", ISR " + isr + ", ELR " + elr; }
    }

    /** Returns one broker's view of a single-partition topic. */
    static View view(int broker, String topic) throws IOException {
        var request = new DescribeTopicPartitionsRequest.Builder(List.of(topic)).build((short) 0);
        var partitions = ((DescribeTopicPartitionsResponse) sendTo(broker, request)).data().topics().iterator().next().partitions();
        if (partitions.isEmpty()) return new View(-1, List.of(), List.of());
        var one = partitions.get(0);
        return new View(one.leaderId(), one.isrNodes(), one.eligibleLeaderReplicas());
    }

    interface Condition { boolean holds(View view) throws Exception; }

    /** Waits until a broker's view meets the condition. Exits as undecided after 90 s. */
    static View await(String what, int broker, String topic, Condition condition) throws Exception {
        View view = null;
        for (long until = System.currentTimeMillis() + 90_000; System.currentTimeMillis() < until; Thread.sleep(50)) {
            view = view(broker, topic);
            if (condition.holds(view)) {
                say("%s: %s", what, view);
                return view;
            }
        }
        return undecided("%s: not within 90 s: %s", what, view);
    }

    /** Waits until a condition holds. Exits as undecided after 60 s. */
    static void until(String what, Callable<Boolean> holds) throws Exception {
        for (int i = 0; i < 6_000 && !holds.call(); i++) Thread.sleep(10);
        if (holds.call()) say(what);
        else undecided("not within 60 s: %s", what);
    }

    static <T> T undecided(String format, Object... args) {
        say(format, args);
        System.exit(3);
        return null;
    }

    /** Creates a single-partition topic and waits until all replicas are in sync. */
    static void create(Admin admin, String topic, List<Integer> replicas, Map<String, String> settings) throws Exception {
        for (int i = 0; i < 300 && admin.describeCluster().nodes().get().size() < replicas.size(); i++) Thread.sleep(200);
        admin.createTopics(List.of(new NewTopic(topic, Map.of(0, replicas)).configs(settings))).all().get();
        await("topic " + topic + " with " + settings, replicas.get(replicas.size() - 1), topic,
            view -> view.leader() == replicas.get(0) && view.isr().size() == replicas.size());
    }

    /** Prints the outcome and exits with 0 if the failure was reproduced, or 1 if not. */
    static void end(boolean reproduced, String format, Object... args) {
        say("seen: " + format, args);
        System.exit(reproduced ? 0 : 1);
    }
}
