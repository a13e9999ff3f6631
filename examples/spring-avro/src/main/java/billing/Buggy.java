package billing;

import org.springframework.context.annotation.Profile;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.stereotype.Component;
import org.springframework.util.backoff.FixedBackOff;

/**
 * Bug: the unlimited retries do not apply to deserialization errors. Spring logs and skips such a
 * record, even if it is valid and the schema registry was only unavailable.
 */
@Component
@Profile("buggy")
final class Buggy extends DefaultErrorHandler {
    Buggy() {
        super(new FixedBackOff(200, FixedBackOff.UNLIMITED_ATTEMPTS));
    }
}
