package leasestore.spring;

import org.springframework.util.ClassUtils;

/** The optional libraries that the application has. A class that uses one is loaded only if it is present. */
final class Libraries {
    static final boolean TRANSACTIONS = has("org.springframework.transaction.support.TransactionSynchronization");
    /** Since Spring 6.1. */
    static final boolean TRANSACTION_LISTENERS = has("org.springframework.transaction.TransactionExecutionListener");
    static final boolean JDBC = has("org.springframework.jdbc.datasource.ConnectionHolder");
    static final boolean JPA = has("jakarta.persistence.EntityManager") && has("org.springframework.orm.jpa.EntityManagerHolder");
    static final boolean HIBERNATE = has("org.hibernate.Session");
    static final boolean TESTS = has("org.springframework.test.context.transaction.TestTransaction");

    private Libraries() {}

    static boolean has(String className) {
        return ClassUtils.isPresent(className, Libraries.class.getClassLoader());
    }
}
