package billing;

import org.springframework.context.annotation.Profile;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.support.serializer.DeserializationException;
import org.springframework.stereotype.Component;
import org.springframework.util.backoff.FixedBackOff;

/** Fix: deserialization errors are retried too, unless the record itself is malformed. */
@Component
@Profile("fixed")
final class Fixed extends DefaultErrorHandler {
    Fixed() {
        super(new FixedBackOff(200, FixedBackOff.UNLIMITED_ATTEMPTS));
        removeClassification(DeserializationException.class);
        addNotRetryableExceptions(AvroSerde.MalformedRecordException.class);
    }
}
