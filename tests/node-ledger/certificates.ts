// Certificates that `openssl` issues for the tests.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

/** PEM texts, and the directory of their files `cert.pem` and `key.pem`. */
export interface Certificate {
    readonly cert: string;
    readonly key: string;
    readonly directory: string;
}

export const AUTHORITY = "basicConstraints=critical,CA:TRUE";
export const END_ENTITY = "basicConstraints=CA:FALSE";
const KEYS = { ec: ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"], rsa: ["rsa:2048"] };

/** Without an issuer, the certificate is self-signed. */
export function issue(
    subject: string,
    extensions: string[],
    issuer?: Certificate,
    keyType: keyof typeof KEYS = "ec",
): Certificate {
    const directory = resolve(mkdtempSync("certificate-"));
    const signer = issuer && ["-CA", join(issuer.directory, "cert.pem"), "-CAkey", join(issuer.directory, "key.pem")];
    const command = [
        ...["req", "-x509", "-config", "/dev/null", "-days", "1", "-subj", subject, "-out", "cert.pem"],
        ...["-newkey", ...KEYS[keyType], "-nodes", "-keyout", "key.pem"],
        ...extensions.flatMap((extension) => ["-addext", extension]),
        ...(signer ?? []),
    ];
    execFileSync("openssl", command, { cwd: directory, stdio: "pipe" });
    const [cert, key] = ["cert.pem", "key.pem"].map((file) => readFileSync(join(directory, file), "utf8"));
    return { cert, key, directory };
}
