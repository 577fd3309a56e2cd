package leasestore.spring.ledger;

import jakarta.persistence.AttributeConverter;
import jakarta.persistence.Convert;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;

/** Has a converted column whose class has no {@code equals}. */
@Entity
class Profile {
    @Id
    long player;
    @Convert(converter = MottoConverter.class)
    StringBuilder motto;

    static class MottoConverter implements AttributeConverter<StringBuilder, String> {
        @Override
        public String convertToDatabaseColumn(StringBuilder motto) {
            return motto.toString();
        }

        @Override
        public StringBuilder convertToEntityAttribute(String column) {
            return new StringBuilder(column);
        }
    }
}
