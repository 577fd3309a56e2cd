package leasestore.spring.ledger;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;

@Entity
class Wallet {
    @Id
    long player;
    long gold;
}
