// Tells a driver's own objects from wrappers, which may choose a connection by the caller's async context.

import { types } from "node:util";

/** Returns a test of whether a function is the driver's own, by a property name in its source. Minifiers keep those. */
export function mentions(name: string): (method: unknown) => boolean {
    const known = new WeakMap<object, boolean>();
    return (method) => {
        if (typeof method !== "function") return false;
        if (!known.has(method)) known.set(method, Function.prototype.toString.call(method).includes(name));
        return known.get(method) === true;
    };
}

/** Whether a proxy, a subclass or the object itself replaces `method` of the class that defines `sibling`. */
export function replaces(object: object, method: string, sibling: string): boolean {
    for (let level: object | null = object; level && !types.isProxy(level); level = Reflect.getPrototypeOf(level)) {
        if (level !== object && Object.hasOwn(level, sibling)) return false;
        if (Object.hasOwn(level, method)) break;
    }
    return true;
}
