/** For the modules that tests write outside of the checkout, where the name `cardumen` does not resolve. */

const library = new URL('../../src/cardumen.ts', import.meta.url).href

/** A line that imports `step`. With a plain import, each member and thread would read all our sources to find the module's version. */
export const importOfStep = `const { step } = await import(String(${JSON.stringify(library)}))`
