package seedlog.junit;

import java.util.List;

/**
 * The verdict on a cluster and its clients.
 *
 * @param verdict "held", "violated" or "undecided"
 * @param why the reason for an undecided verdict
 * @param text the report as {@code sim do report} prints it
 */
public record Report(String verdict, String why, String text, Totals totals, List<Rule> rules) {
    /**
     * What the traffic of all clients shows.
     *
     * @param lost acknowledged records that are missing from the log
     * @param duplicated records that a retry wrote again
     * @param skipped records that a group passed without fetching them
     */
    public record Totals(
            long acknowledged, long fetched, long lost, long duplicated, long skipped,
            long commitsPastFetch, long openTransactions) {}

    /**
     * An injected rule or named fault.
     *
     * @param matched the number of matching messages
     * @param fired how often it has taken effect
     * @param held the number of messages that it holds
     * @param armed whether it can still fire
     * @param event the message at which it first fired, or null
     * @param error why it could not take effect, or null
     */
    public record Rule(
            String name, String command, long matched, long fired, long held, boolean armed,
            String event, String error) {}
}
