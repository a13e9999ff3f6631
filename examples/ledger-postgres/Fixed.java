import com.fasterxml.jackson.databind.ObjectMapper;
import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Debits each transfer from an account in PostgreSQL, and marks it as processed in the same
 * transaction, so crashes are safe. All transfers of an account are in one partition.
 *
 * <p>Fix: only the transaction that inserts the marker debits the account, and the database
 * computes the new balance.
 */
public final class Fixed {
    private static final String DEBIT = "UPDATE accounts SET balance = balance - ? WHERE name = ?";
    private static final String MARK = "INSERT INTO processed VALUES (?) ON CONFLICT DO NOTHING";

    record Transfer(String id, String account, long amount) {}

    /** Returns null for a bad record, which must not block those after it. */
    private static Transfer parse(ObjectMapper json, ConsumerRecord<String, String> record) {
        try {
            Transfer transfer = json.readValue(record.value(), Transfer.class);
            Objects.requireNonNull(transfer.id());
            return transfer;
        } catch (IOException | RuntimeException error) {
            System.err.println("skipped the record at offset " + record.offset() + ": " + error);
            return null;
        }
    }

    private static void apply(Connection db, Transfer transfer) throws SQLException {
        try (PreparedStatement mark = db.prepareStatement(MARK);
                PreparedStatement debit = db.prepareStatement(DEBIT)) {
            mark.setString(1, transfer.id());
            if (mark.executeUpdate() > 0) {
                debit.setLong(1, transfer.amount());
                debit.setString(2, transfer.account());
                debit.executeUpdate();
            }
        }
    }

    public static void main(String[] args) throws SQLException {
        ObjectMapper json = new ObjectMapper();
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(System.getenv("JDBC_DATABASE_URL"));
        pool.setAutoCommit(false);
        pool.setMaximumPoolSize(2);
        KafkaConsumer<String, String> consumer = new KafkaConsumer<>(Map.of(
                "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
                "group.id", "ledger",
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false,
                "isolation.level", "read_committed",
                "max.poll.records", 50,
                "key.deserializer", StringDeserializer.class,
                "value.deserializer", StringDeserializer.class));

        // Any exception ends the process, and the uncommitted transfers are delivered again.
        consumer.subscribe(List.of("transfers"));
        while (true) {
            ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(100));
            for (ConsumerRecord<String, String> record : records) {
                Transfer transfer = parse(json, record);
                if (transfer == null) {
                    continue;
                }
                try (Connection db = pool.getConnection()) {
                    apply(db, transfer);
                    db.commit();
                }
            }
            if (!records.isEmpty()) {
                consumer.commitSync();
            }
        }
    }
}
