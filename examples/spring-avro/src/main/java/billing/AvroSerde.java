package billing;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.common.errors.SerializationException;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.serialization.Serializer;

/**
 * A minimal substitute for Confluent's Avro serializer and deserializer, which are not on Maven
 * Central. A value is a zero byte, a four-byte schema ID and the Avro data. Schemas are cached.
 */
public final class AvroSerde implements Serializer<GenericRecord>, Deserializer<GenericRecord> {
    private static final int PREFIX = 5;
    private static final int TIMEOUT_MS = 5_000;
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Map<Integer, Schema> schemas = new ConcurrentHashMap<>();
    private final Map<Schema, Integer> ids = new ConcurrentHashMap<>();
    private String registry;

    /** The record is invalid, so a retry cannot help. */
    static final class MalformedRecordException extends SerializationException {
        private static final long serialVersionUID = 1;

        MalformedRecordException(String message) {
            super(message);
        }
    }

    @Override
    public void configure(Map<String, ?> settings, boolean isKey) {
        registry = (String) settings.get("schema.registry.url");
    }

    @Override
    public byte[] serialize(String topic, GenericRecord value) {
        int id = ids.computeIfAbsent(value.getSchema(),
                schema -> request("/subjects/" + topic + "-value/versions", schema)
                        .get("id").asInt());
        var bytes = new ByteArrayOutputStream();
        bytes.writeBytes(ByteBuffer.allocate(PREFIX).putInt(1, id).array());
        try {
            var encoder = EncoderFactory.get().directBinaryEncoder(bytes, null);
            new GenericDatumWriter<>(value.getSchema()).write(value, encoder);
        } catch (IOException error) {
            throw new SerializationException(error);
        }
        return bytes.toByteArray();
    }

    @Override
    public GenericRecord deserialize(String topic, byte[] data) {
        if (data.length < PREFIX || data[0] != 0) {
            throw new MalformedRecordException("unknown magic byte");
        }
        var schema = schemas.computeIfAbsent(ByteBuffer.wrap(data).getInt(1),
                id -> new Schema.Parser()
                        .parse(request("/schemas/ids/" + id, null).get("schema").asText()));
        try {
            var decoder = DecoderFactory.get()
                    .binaryDecoder(data, PREFIX, data.length - PREFIX, null);
            return new GenericDatumReader<GenericRecord>(schema).read(null, decoder);
        } catch (IOException | RuntimeException error) {
            throw new MalformedRecordException("invalid Avro data: " + error);
        }
    }

    @Override
    public void close() {}

    /** Sends a POST with the schema, or a GET if the schema is null. */
    private JsonNode request(String path, Schema schema) {
        try {
            var http = (HttpURLConnection) URI.create(registry + path).toURL().openConnection();
            http.setConnectTimeout(TIMEOUT_MS);
            http.setReadTimeout(TIMEOUT_MS);
            if (schema != null) {
                http.setDoOutput(true);
                http.setRequestProperty("Content-Type", "application/vnd.schemaregistry.v1+json");
                JSON.writeValue(http.getOutputStream(), Map.of("schema", schema.toString()));
            }
            return JSON.readTree(http.getInputStream());
        } catch (IOException error) {
            throw new SerializationException("the schema registry request failed: " + path, error);
        }
    }
}
