/**
 * The options of a hook or test that makes the package, or installs with npm.
 *
 * The runner's own limit applies to hooks too, and is shorter than that of one call of npm (`scripts/run-npm.ts`).
 */
export const installing = { timeout: 900_000 }
