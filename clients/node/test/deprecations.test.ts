// ESLint refuses deprecated names in typed code. These tests cover the manual, the examples and the marks themselves.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

const ROOT = join(__dirname, "../../../..");
const SOURCES = "clients/node/src";
const PAGE = "docs/reference/compatibility.md";
/** Captures the replacement, and the name that is declared after the comment. */
const MARK = /@deprecated(?: Use `(.+?)`)?[^/]*\/\s+(?:\/\/.*\s+)?(?:export \w+ )?(\w+)/g;

function read(path: string): string {
    return readFileSync(join(ROOT, path), "utf8");
}

function filesUnder(directory: string): string[] {
    return readdirSync(join(ROOT, directory), { withFileTypes: true }).flatMap((entry) => {
        if (["node_modules", "dist", "target"].includes(entry.name)) return [];
        const path = `${directory}/${entry.name}`;
        return entry.isDirectory() ? filesUnder(path) : [path];
    });
}

function captures(text: string, pattern: RegExp): string[] {
    return [...text.matchAll(pattern)].map(([, capture = ""]) => capture);
}

const marks = filesUnder(SOURCES).flatMap((path) =>
    [...read(path).matchAll(MARK)].map(([, replacement, name = ""]) => ({ path, name, replacement })),
);

test("the compatibility page lists each deprecated name with its replacement", () => {
    const [section = ""] = captures(read(PAGE), /^## Deprecated Node.js calls$(.*?)^## /gms);
    const listed = captures(section, /^\| (`.*)/gm).flatMap((row) => {
        const names = captures(row, /`(.+?)`/g);
        const replacement = names.pop();
        return names.map((name) => [name.split(".").at(-1), replacement] as const);
    });
    assert.deepEqual(new Map(marks.map(({ name, replacement }) => [name, replacement])), new Map(listed));
});

test("the deprecated types are those of the compat folder", () => {
    const types = captures(read(`${SOURCES}/ledger/compat/types.ts`), /^export \w+ (\w+)/gm);
    const marked = marks.map(({ name }) => name).filter((name) => /^[A-Z]/.test(name));
    assert.deepEqual(marked, types);
});

test("no current code, example or guide uses a deprecated name", () => {
    const uses = marks.map(({ name }) => (/^[A-Z]/.test(name) ? `\\b${name}\\b` : `\\.${name}\\(`));
    const use = new RegExp(uses.join("|"));
    const isOlder = (path: string): boolean =>
        path === PAGE || path.includes("/compat/") || marks.some((mark) => mark.path === path);
    const paths = [SOURCES, "examples", "benches", "docs"].flatMap(filesUnder);
    for (const path of [...paths, "README.md", "clients/node/README.md"]) {
        if (isOlder(path) || !/\.(md|[cm]?[jt]s)$/.test(path)) continue;
        const code = path.endsWith(".md") ? captures(read(path), /```[jt]s\n(.*?)```/gs).join("") : read(path);
        assert.equal(use.exec(code)?.[0], undefined, `${path} uses a deprecated name`);
    }
});
