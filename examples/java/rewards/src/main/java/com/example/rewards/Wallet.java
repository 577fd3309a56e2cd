package com.example.rewards;

import jakarta.persistence.Column;
import jakarta.persistence.Embeddable;
import jakarta.persistence.EmbeddedId;
import jakarta.persistence.Entity;

@Entity
class Wallet {
    @Embeddable
    record Key(long player, String item) {}

    @EmbeddedId
    Key key;
    @Column(updatable = false)
    long balance;
    boolean equipped;
}
