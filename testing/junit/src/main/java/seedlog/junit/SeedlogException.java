package seedlog.junit;

/** The server did not start or rejected a request, or a wait timed out. */
public final class SeedlogException extends RuntimeException {
    private static final long serialVersionUID = 1;

    SeedlogException(String message, Throwable cause) {
        super(message, cause);
    }
}
