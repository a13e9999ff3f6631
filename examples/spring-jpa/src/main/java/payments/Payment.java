package payments;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;

@Entity
class Payment {
    @Id private String orderId;
    private long amount;

    protected Payment() {}

    Payment(String orderId, long amount) {
        this.orderId = orderId;
        this.amount = amount;
    }
}
