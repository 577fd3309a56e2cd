package leasestore.spring;

import java.io.IOException;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.aop.support.AopUtils;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.Handle;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.SpringAsmInfo;
import org.springframework.asm.Type;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.util.ClassUtils;

/** Finds calls of a {@link WithLease} method on {@code this} in a bean's class files. No proxy sees them at run time. */
final class SelfCalls extends ClassVisitor {
    private static final Logger LOG = LoggerFactory.getLogger(SelfCalls.class);
    private static final Pattern EXPRESSION = Pattern.compile("#\\{[^}]*}");

    private final Set<String> targets = new HashSet<>();
    /** Methods that take the same lease themselves, or that never run. */
    private final Set<String> exempt = new HashSet<>();
    private final List<Body> bodies = new ArrayList<>();
    private Type self;

    private SelfCalls() {
        super(SpringAsmInfo.ASM_VERSION);
    }

    static Set<String> callers(LeasedBean bean, Method method) {
        var search = new SelfCalls();
        for (Class<?> type : supertypes(bean.type())) {
            // A generic supertype calls the method by its erased signature.
            for (Method declared : type.getDeclaredMethods()) {
                Method actual = AopUtils.getMostSpecificMethod(declared, bean.type());
                if (actual.equals(method)) {
                    search.targets.add(signature(declared));
                }
                if (bean.methods().contains(actual) && hasSameLease(actual, method) || declared.isDefault() && !actual.equals(declared)) {
                    search.exempt.add(Type.getType(type) + signature(declared));
                }
            }
            search.read(type);
        }
        return search.bodies.stream().filter(body -> body.callsTarget && !search.holdsLease(body, new HashSet<>()))
            .map(body -> body.name).collect(Collectors.toCollection(TreeSet::new));
    }

    @Override
    public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] exceptions) {
        if ((access & (Opcodes.ACC_STATIC | Opcodes.ACC_BRIDGE)) != 0) {
            return null;
        }
        var body = new Body(access, name, descriptor);
        bodies.add(body);
        return body;
    }

    private void read(Class<?> type) {
        self = Type.getType(type);
        try (var file = type.getResourceAsStream(ClassUtils.getClassFileName(type))) {
            new ClassReader(file).accept(this, ClassReader.SKIP_DEBUG);
        } catch (IOException | IllegalArgumentException error) {
            LOG.debug("cannot read the class file of {}", type, error);
        }
    }

    /** A private method, which includes a lambda, holds the lease if all of its callers do. */
    private boolean holdsLease(Body body, Set<Body> seen) {
        if (exempt.contains(body.type + body.signature) || !seen.add(body)) {
            return true;
        }
        List<Body> callers = bodies.stream().filter(caller -> caller.type.equals(body.type) && caller.calls.contains(body.signature)).toList();
        return body.isPrivate && !callers.isEmpty() && callers.stream().allMatch(caller -> holdsLease(caller, seen));
    }

    private static String signature(Method method) {
        return method.getName() + Type.getMethodDescriptor(method);
    }

    /** The JDK's interfaces are left out, or {@code Predicate.negate} would be a caller in every bean that implements one. */
    private static List<Class<?>> supertypes(Class<?> type) {
        Stream<Class<?>> parents = Stream.concat(Stream.ofNullable(type.getSuperclass()), Arrays.stream(type.getInterfaces()));
        Stream<Class<?>> inherited = parents.filter(parent -> !parent.getName().startsWith("java.")).flatMap(parent -> supertypes(parent).stream());
        return Stream.concat(Stream.of(type), inherited).distinct().toList();
    }

    /** Overloads have other parameters, so they need other expressions for one name. */
    private static boolean hasSameLease(Method one, Method other) {
        return template(one).equals(template(other))
            || one.getName().equals(other.getName()) && Arrays.equals(EXPRESSION.split(template(one), -1), EXPRESSION.split(template(other), -1));
    }

    private static String template(Method method) {
        return AnnotatedElementUtils.findMergedAnnotation(method, WithLease.class).name();
    }

    /** A call's receiver must be {@code this} until the body has obtained another object of its class, such as its own proxy. */
    private final class Body extends MethodVisitor {
        private final Type type = self;
        private final String name;
        private final String signature;
        private final boolean isPrivate;
        /** The methods of its own class that it calls or refers to. */
        private final Set<String> calls = new HashSet<>();
        private boolean callsTarget;
        private boolean hasOtherInstance;

        Body(int access, String name, String descriptor) {
            super(SpringAsmInfo.ASM_VERSION);
            this.name = name;
            signature = name + descriptor;
            isPrivate = (access & Opcodes.ACC_PRIVATE) != 0;
            hasOtherInstance = descriptor.substring(0, descriptor.indexOf(')')).contains(self.getDescriptor());
        }

        @Override
        public void visitFieldInsn(int opcode, String owner, String name, String descriptor) {
            hasOtherInstance |= descriptor.endsWith(self.getDescriptor());
        }

        @Override
        public void visitTypeInsn(int opcode, String type) {
            hasOtherInstance |= type.equals(self.getInternalName());
        }

        @Override
        public void visitMethodInsn(int opcode, String owner, String name, String descriptor, boolean isInterface) {
            if (owner.equals(self.getInternalName())) {
                calls.add(name + descriptor);
                callsTarget |= !hasOtherInstance && targets.contains(name + descriptor);
            }
            hasOtherInstance |= descriptor.endsWith(self.getDescriptor());
        }

        @Override
        public void visitInvokeDynamicInsn(String name, String descriptor, Handle bootstrap, Object... arguments) {
            for (Object argument : arguments) {
                if (argument instanceof Handle reference && descriptor.contains(self.getDescriptor())) {
                    visitMethodInsn(Opcodes.INVOKEVIRTUAL, reference.getOwner(), reference.getName(), reference.getDesc(), false);
                }
            }
        }
    }
}
