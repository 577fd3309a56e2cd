// Fails if a program written for one build of the package could break with another. scripts/compat runs it.
//
// Usage: node dist/test/compat.js OLD_PACKAGE NEW_PACKAGE
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import ts from "typescript";

const PACKAGE = "fence-client";
/** The type parameters of two builds are unrelated, so a generic type is compared with this database as its argument. */
const TYPE_ARGUMENT = "{ query: () => void }";
const INSTANCE = "$instance";
const OPTIONS: ts.CompilerOptions = {
    strict: true,
    exactOptionalPropertyTypes: true,
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.Node16,
    types: ["node"],
};

/**
 * Rewrites declarations so that assignability means compatibility. Private members are dropped, because they make two
 * copies of a class differ. Methods become properties, because TypeScript lets a method narrow its parameters.
 */
function comparable(text: string): string {
    const file = ts.createSourceFile("index.d.ts", text, ts.ScriptTarget.Latest, true);
    const statements = file.statements.map((statement) => {
        if (!ts.isClassDeclaration(statement) && !ts.isInterfaceDeclaration(statement)) return statement.getFullText();
        const members: string[] = [];
        const overloads = new Map<string, string>();
        for (const member of statement.members) {
            if (member.name && isPrivate(member)) continue;
            if (ts.isMethodDeclaration(member) || ts.isMethodSignature(member)) {
                const nameEnd = (member.questionToken ?? member.name).end;
                const name = text.slice(member.getStart(), nameEnd);
                overloads.set(name, (overloads.get(name) ?? "") + text.slice(nameEnd, member.end));
            } else {
                members.push(member.getText());
            }
        }
        for (const [name, signatures] of overloads) members.push(`${name}: { ${signatures} };`);
        return `${text.slice(statement.pos, statement.members.pos)} ${members.join("\n")} }`;
    });
    return [...statements, ...file.statements.map(instanceAlias)].join("");
}

function instanceAlias(node: ts.Statement): string {
    if (!ts.isClassDeclaration(node) && !ts.isInterfaceDeclaration(node) && !ts.isTypeAliasDeclaration(node)) return "";
    if (!node.name || !node.typeParameters || !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Export)) return "";
    const typeArguments = node.typeParameters.map(() => TYPE_ARGUMENT).join();
    return `\ntype ${node.name.text}${INSTANCE} = ${node.name.text}<${typeArguments}>;`;
}

function declaredType(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Type {
    const alias = checker.resolveName(symbol.name + INSTANCE, symbol.declarations?.[0], ts.SymbolFlags.Type, true);
    return checker.getDeclaredTypeOfSymbol(alias ?? symbol);
}

function isPrivate(member: ts.NamedDeclaration): boolean {
    if (member.name && ts.isPrivateIdentifier(member.name)) return true;
    return (ts.getCombinedModifierFlags(member) & ts.ModifierFlags.Private) !== 0;
}

function typesEntry(directory: string): string {
    const { resolvedModule } = ts.resolveModuleName(PACKAGE, join(directory, "user.ts"), OPTIONS, ts.sys);
    assert(resolvedModule, `${directory} exports no types`);
    return resolvedModule.resolvedFileName;
}

function compile(entries: string[]): ts.Program {
    const isOurs = (path: string): boolean => path.endsWith(".d.ts") && !path.includes("/node_modules/");
    const host = ts.createCompilerHost(OPTIONS);
    host.readFile = (path) => {
        const text = ts.sys.readFile(path);
        return text && isOurs(path) ? comparable(text) : text;
    };
    const program = ts.createProgram(entries, OPTIONS, host);
    // An unresolved type would be compatible with everything.
    const files = program.getSourceFiles().filter((file) => isOurs(file.fileName));
    const errors = files.flatMap((file) => ts.getPreEmitDiagnostics(program, file));
    assert(errors.length === 0, ts.formatDiagnostics(errors, host));
    return program;
}

/** A class has two entries: `Name` for its instances and `typeof Name` for its constructor and static members. */
function exportedTypes(program: ts.Program, entry: string): Map<string, ts.Type> {
    const checker = program.getTypeChecker();
    const file = program.getSourceFile(entry);
    const module = file && checker.getSymbolAtLocation(file);
    assert(module, `${entry} is not a module`);
    const types = new Map<string, ts.Type>();
    for (const exported of checker.getExportsOfModule(module)) {
        if (exported.name.endsWith(INSTANCE)) continue;
        const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
        if (symbol.flags & ts.SymbolFlags.Type) types.set(exported.name, declaredType(checker, symbol));
        if (symbol.flags & ts.SymbolFlags.Value) types.set(`typeof ${exported.name}`, checker.getTypeOfSymbol(symbol));
    }
    return types;
}

function* typeBreaks(checker: ts.TypeChecker, name: string, old: ts.Type, current: ts.Type): Generator<string> {
    // Programs supply options, which may widen. They receive every other type, which may narrow.
    const isCompatible = (before: ts.Type, after: ts.Type): boolean =>
        name.endsWith("Options")
            ? checker.isTypeAssignableTo(before, after)
            : checker.isTypeAssignableTo(after, before);
    if (!isCompatible(old, current)) yield `${name} changed`;

    // Assignability overlooks a removed optional property.
    for (const property of old.getProperties()) {
        const kept = current.getProperties().find((other) => other.escapedName === property.escapedName);
        if (!kept) {
            yield `${name}.${property.name} was removed`;
        } else if (!isCompatible(checker.getTypeOfSymbol(property), checker.getTypeOfSymbol(kept))) {
            yield `${name}.${property.name} changed`;
        }
    }

    // It also overlooks a constructor that narrows a parameter, and a removed last parameter.
    const calls = signatures(checker, current);
    for (const [member, before] of signatures(checker, old)) {
        if (!calls.some(([other, after]) => other === member && acceptsArguments(checker, before, after))) {
            yield `${name}${member} no longer accepts ${checker.signatureToString(before)}`;
        }
    }
}

/** The signatures of a type and of its methods, the latter with a name such as `.acquire`. */
function signatures(checker: ts.TypeChecker, type: ts.Type): [string, ts.Signature][] {
    const named = (name: string, callable: ts.Type): [string, ts.Signature][] =>
        [...callable.getCallSignatures(), ...callable.getConstructSignatures()].map((signature) => [name, signature]);
    const methods = type.getProperties().flatMap((member) => named(`.${member.name}`, checker.getTypeOfSymbol(member)));
    return [...named("", type), ...methods];
}

function acceptsArguments(checker: ts.TypeChecker, before: ts.Signature, after: ts.Signature): boolean {
    return before.parameters.every((parameter, index) => {
        const kept = after.parameters[index];
        if (!kept) return false;
        // Generic parameters can be compared only as part of the whole signature.
        if (before.typeParameters) return true;
        return checker.isTypeAssignableTo(checker.getTypeOfSymbol(parameter), checker.getTypeOfSymbol(kept));
    });
}

async function runtimeExports(directory: string): Promise<string[]> {
    const load = createRequire(join(directory, "user.js"));
    const modules = {
        require: load(PACKAGE) as object,
        import: (await import(pathToFileURL(load.resolve(PACKAGE)).href)) as object,
    };
    return Object.entries(modules).flatMap(([loader, module]) =>
        Object.entries(module).map(([name, value]) => `${typeof value} ${name} (${loader})`),
    );
}

async function main(): Promise<void> {
    const [old, current] = process.argv.slice(2).map((path) => resolve(path));
    assert(old && current, "usage: compat.js OLD_PACKAGE NEW_PACKAGE");

    const program = compile([old, current].map(typesEntry));
    const oldTypes = exportedTypes(program, typesEntry(old));
    const currentTypes = exportedTypes(program, typesEntry(current));
    const breaks = [...oldTypes].flatMap(([name, type]) => {
        const kept = currentTypes.get(name);
        return kept ? [...typeBreaks(program.getTypeChecker(), name, type, kept)] : [`${name} was removed`];
    });

    const oldExports = await runtimeExports(old);
    const currentExports = await runtimeExports(current);
    for (const name of oldExports) {
        if (!currentExports.includes(name)) breaks.push(`${name} was removed`);
    }

    for (const each of breaks) console.error(each);
    console.log(`${oldTypes.size} types and ${oldExports.length} runtime exports: ${breaks.length} incompatibilities`);
    process.exitCode = breaks.length > 0 ? 1 : 0;
}

void main();
