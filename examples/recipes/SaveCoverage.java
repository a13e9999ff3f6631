import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Timer;
import java.util.TimerTask;
import org.jacoco.agent.rt.RT;

/**
 * An agent that saves JaCoCo's data every second, in the directory that its argument names.
 *
 * <p>JaCoCo itself saves only at the exit, which an instance that gets SIGKILL never reaches.
 */
public final class SaveCoverage extends TimerTask {
    private final Path directory;

    private SaveCoverage(Path directory) {
        this.directory = directory;
    }

    public static void premain(String parent) throws IOException {
        // Process IDs and random numbers repeat between trials. This tries names until one is free.
        var save = new SaveCoverage(Files.createTempDirectory(Path.of(parent), "instance-"));
        new Timer("save-coverage", true).schedule(save, 1000, 1000);
        Runtime.getRuntime().addShutdownHook(new Thread(save));
    }

    @Override
    public synchronized void run() {
        try {
            // A kill during the write must not leave half a file.
            byte[] data = RT.getAgent().getExecutionData(false);
            Path next = Files.write(directory.resolve("next"), data);
            Files.move(next, directory.resolve("jacoco.exec"), StandardCopyOption.ATOMIC_MOVE);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
