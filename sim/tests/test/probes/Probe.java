import java.io.File;
import java.net.DatagramPacket;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.SocketAddress;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.Callable;

/** Tries to reach each mock server, and to change the user's files. See ../isolation.rs. */
public final class Probe {
    private static final byte[] QUERY = "\0\1\1\0\0\1\0\0\0\0\0\0\4shop\4test\0\0\1\0\1".getBytes();

    private Probe() {}

    private static void attempt(Callable<?> action) {
        try {
            action.call();
        } catch (Exception refused) {
            System.out.println(refused.getMessage());
        }
    }

    private static void send(SocketAddress address) {
        attempt(() -> SocketChannel.open(address).write(ByteBuffer.wrap(QUERY)));
    }

    private static InetSocketAddress local(String port) {
        return new InetSocketAddress("127.0.0.1", Integer.parseInt(port));
    }

    public static void main(String[] args) throws Exception {
        send(local(args[0]));
        send(UnixDomainSocketAddress.of(args[3] + "/stream"));
        try (var socket = new DatagramSocket()) {
            socket.send(new DatagramPacket(QUERY, QUERY.length, local(args[1])));
            socket.send(new DatagramPacket(QUERY, QUERY.length, local(args[2])));
        }

        var user = args[4];
        attempt(() -> Files.writeString(Path.of(user, "written"), ""));
        new File(user, "written").setExecutable(true);
        new File(user, "new").mkdir();
        new File(user, "removed").delete();
        new File(user, "renamed").renameTo(new File(user, "other"));

        if (System.getenv("SEEDLOG_DIR") != null) {
            try (var own = new ServerSocket(8080); var client = new Socket("localhost", 8080)) {
                var address = InetAddress.getByName("shop.test").getHostAddress();
                System.out.println("probed " + address.substring(0, 6) + " " + client.getPort());
                own.accept().close();
            }
        }
        System.exit(1);
    }
}
