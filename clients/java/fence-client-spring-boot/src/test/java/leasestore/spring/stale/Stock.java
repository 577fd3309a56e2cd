package leasestore.spring.stale;

import jakarta.persistence.Access;
import jakarta.persistence.AccessType;
import jakarta.persistence.CascadeType;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.GeneratedValue;
import jakarta.persistence.GenerationType;
import jakarta.persistence.Id;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.PreUpdate;
import jakarta.persistence.Transient;
import jakarta.persistence.Version;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.hibernate.annotations.JdbcTypeCode;
import org.hibernate.type.SqlTypes;

/** An entity without a version. */
@Entity(name = "Stock")
class Stock {
    @Id
    long id;
    int remaining = 100;
    @ElementCollection
    Map<String, Integer> sizes = new HashMap<>(Map.of("small", 1));
    @OneToMany(mappedBy = "stock")
    List<Sale> sales = new ArrayList<>();
    @Transient
    Runnable beforeUpdate = () -> {};

    @PreUpdate
    void update() {
        beforeUpdate.run();
    }

    @Entity(name = "Raffle")
    static class Raffle {
        @Id
        long id;
        @JdbcTypeCode(SqlTypes.JSON)
        Buyers buyers = new Buyers();
    }

    /** Like many classes behind a JSON column, it has no equals. */
    public static class Buyers {
        public List<String> names = new ArrayList<>();
    }

    @Entity(name = "Sale")
    static class Sale {
        @Id
        @GeneratedValue(strategy = GenerationType.IDENTITY)
        Long id;
        @ManyToOne(fetch = FetchType.LAZY, cascade = CascadeType.MERGE)
        Stock stock;
        boolean isPaid;
    }

    @Entity(name = "Guild")
    static class Guild {
        @Id
        long id;
        int level;
        @Version
        long version;
    }

    /** A row of a job's own table. It counts how often Hibernate inspects it. */
    @Entity(name = "Task")
    static class Task {
        static final AtomicInteger INSPECTIONS = new AtomicInteger();

        @Id
        long id;
        @Transient
        private boolean done;

        @Access(AccessType.PROPERTY)
        boolean isDone() {
            INSPECTIONS.incrementAndGet();
            return done;
        }

        void setDone(boolean done) {
            this.done = done;
        }
    }
}
