package seedlog;

import java.lang.classfile.Attributes;
import java.lang.classfile.ClassBuilder;
import java.lang.classfile.ClassElement;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassModel;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.CodeBuilder;
import java.lang.classfile.CodeElement;
import java.lang.classfile.CodeModel;
import java.lang.classfile.CodeTransform;
import java.lang.classfile.Instruction;
import java.lang.classfile.Label;
import java.lang.classfile.MethodModel;
import java.lang.classfile.MethodTransform;
import java.lang.classfile.attribute.StackMapTableAttribute;
import java.lang.classfile.instruction.ExceptionCatch;
import java.lang.classfile.instruction.LabelTarget;
import java.lang.classfile.instruction.LineNumber;
import java.lang.classfile.instruction.NewObjectInstruction;
import java.lang.constant.ClassDesc;
import java.lang.constant.ConstantDescs;
import java.lang.constant.MethodTypeDesc;
import java.lang.instrument.ClassFileTransformer;
import java.lang.reflect.AccessFlag;
import java.security.ProtectionDomain;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.StringJoiner;

/** Inserts a probe at each line and each {@code catch} of the application's classes. */
public final class Transformer implements ClassFileTransformer {
    private final Set<String> packages;

    /** Takes the packages as their directories, such as {@code com/example/}. */
    public Transformer(List<String> packages) {
        this.packages = new HashSet<>(packages);
    }

    @Override
    public byte[] transform(
            ClassLoader loader, String name, Class<?> old, ProtectionDomain domain, byte[] bytes) {
        if (name == null || loader == null || name.contains("$$")) {
            return null;
        }
        String directory = name.substring(0, name.lastIndexOf('/') + 1);
        if (!packages.contains(directory) || !seesAgent(loader)) {
            return null;
        }
        // Computing the stack maps again would load other classes. A probe leaves them valid.
        ClassFile classFile = ClassFile.of(ClassFile.StackMapsOption.DROP_STACK_MAPS);
        ClassModel model = classFile.parse(bytes);
        var source = model.findAttribute(Attributes.sourceFile());
        if (source.isEmpty()) {
            return null;
        }
        var probes = new ClassProbes(directory + source.get().sourceFile().stringValue());
        // After an exception, such as for a method that has become too long, the class is unchanged.
        byte[] changed = classFile.transformClass(model, probes);
        Agent.write("lines\t" + probes.lines + "\t" + probes.path);
        Agent.write("branches\t" + probes.branches + "\t" + probes.path);
        return changed;
    }

    private static boolean seesAgent(ClassLoader loader) {
        try {
            return Class.forName(Agent.class.getName(), false, loader) == Agent.class;
        } catch (ClassNotFoundException error) {
            return false;
        }
    }

    private static final class ClassProbes implements ClassTransform {
        final String path;
        final StringJoiner lines = new StringJoiner(",");
        final StringJoiner branches = new StringJoiner(",");

        ClassProbes(String path) {
            this.path = path;
        }

        @Override
        public void accept(ClassBuilder builder, ClassElement element) {
            if (element instanceof MethodModel method
                    && method.code().isPresent()
                    && !method.flags().has(AccessFlag.BRIDGE)) {
                var probes = new MethodProbes(this, method.code().get());
                builder.transformMethod(method, MethodTransform.transformingCode(probes));
            } else {
                builder.with(element);
            }
        }
    }

    private static final class MethodProbes implements CodeTransform {
        private static final ClassDesc AGENT = ClassDesc.of(Agent.class.getName());
        private static final MethodTypeDesc HIT =
                MethodTypeDesc.of(ConstantDescs.CD_void, ConstantDescs.CD_int);

        private final ClassProbes owner;
        private final CodeModel code;
        private final Set<Label> handlers = new HashSet<>();
        private int line;
        private boolean startsLine;
        private boolean startsHandler;

        MethodProbes(ClassProbes owner, CodeModel code) {
            this.owner = owner;
            this.code = code;
            for (ExceptionCatch handler : code.exceptionHandlers()) {
                // A handler without a type belongs to `finally`.
                if (handler.catchType().isPresent()) {
                    handlers.add(handler.handler());
                }
            }
        }

        @Override
        public void accept(CodeBuilder builder, CodeElement element) {
            if (element instanceof LineNumber number) {
                line = number.line();
                startsLine = true;
            } else if (element instanceof LabelTarget target) {
                startsHandler |= handlers.contains(target.label());
            }
            // A stack map names an uninitialized object by the label just before its `new`.
            boolean isNew = element instanceof NewObjectInstruction;
            if (element instanceof Instruction && !isNew) {
                insertProbes(builder);
            }
            builder.with(element);
            if (isNew) {
                insertProbes(builder);
            }
        }

        private void insertProbes(CodeBuilder builder) {
            if (startsLine) {
                insertProbe(builder, "line", owner.lines);
            }
            if (startsHandler && line > 0) {
                insertProbe(builder, "branch", owner.branches);
            }
            startsLine = false;
            startsHandler = false;
        }

        private void insertProbe(CodeBuilder builder, String kind, StringJoiner declared) {
            declared.add(Integer.toString(line));
            builder.loadConstant(Agent.addProbe(kind, line, owner.path));
            builder.invokestatic(AGENT, "hit", HIT);
        }

        @Override
        public void atEnd(CodeBuilder builder) {
            var frames = code.findAttribute(Attributes.stackMapTable());
            if (frames.isPresent()) {
                builder.with(StackMapTableAttribute.of(frames.get().entries()));
            }
        }
    }
}
