package leasestore.spring.entities;

import jakarta.persistence.CascadeType;
import jakarta.persistence.Column;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Embedded;
import jakarta.persistence.EmbeddedId;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.Id;
import jakarta.persistence.IdClass;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.MappedSuperclass;
import jakarta.persistence.OneToMany;
import jakarta.persistence.Version;
import java.io.Serializable;
import java.util.List;
import java.util.Set;
import org.hibernate.annotations.DynamicUpdate;

/** The ways in which applications map a balance. Each has a table of its own. */
@MappedSuperclass
abstract class Member {
    @Id
    long id;
    long seen;

    @Entity(name = "Plain")
    static class Plain extends Member {
        long points;
        @OneToMany(cascade = CascadeType.ALL)
        @JoinColumn(name = "member", nullable = false)
        List<Note> notes;
    }

    @Entity(name = "Note")
    static class Note {
        @Id
        long id;
        String text;
    }

    @Entity(name = "Dynamic")
    @DynamicUpdate
    static class Dynamic extends Member {
        long points;
    }

    @Entity(name = "Versioned")
    static class Versioned extends Member {
        long points;
        long tickets;
        @Version
        long version;
    }

    @Entity(name = "Fixed")
    static class Fixed extends Member {
        @Column(updatable = false)
        long points;
    }

    @Embeddable
    record Points(long points) {}

    @Embeddable
    static class Purse {
        @Embedded
        Points points;
        @ElementCollection
        Set<String> badges;
    }

    @Entity(name = "Nested")
    static class Nested extends Member {
        @Embedded
        Purse purse;
        @ManyToOne(fetch = FetchType.LAZY)
        Plain sponsor;
    }

    @Embeddable
    record Key(long id, String item) implements Serializable {}

    @Entity(name = "Paired")
    @IdClass(Key.class)
    static class Paired {
        @Id
        long id;
        @Id
        String item;
        long points;
    }

    @Entity(name = "Keyed")
    static class Keyed {
        @EmbeddedId
        Key key;
        long points;
    }
}
