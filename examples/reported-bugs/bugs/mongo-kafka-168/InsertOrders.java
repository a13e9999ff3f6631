// Sends the inputs: inserts each line of stdin into the collection shop.orders.
import com.mongodb.client.MongoClients;
import org.bson.Document;

public class InsertOrders {
    public static void main(String[] args) {
        try (var client = MongoClients.create(args[0])) {
            var orders = client.getDatabase("shop").getCollection("orders");
            for (String line = IO.readln(); line != null; line = IO.readln()) {
                orders.insertOne(Document.parse(line));
            }
        }
    }
}
