/**
 * Refuses a Node version that is too old with a one-sentence error. Every entry point imports this file first, so that
 * no other code of the package runs before it.
 *
 * Node parses and links all files of a package before it runs the first one. `scripts/bundle.ts` writes them so that an
 * older Node gets this far, which `test/platforms/first-minute.test.ts` checks.
 */
// A project may link to a clone that has no packages yet. No code can run then, but Node prints the name of the first package that
// it misses. This one is empty, and the bundler leaves it out.
import 'RUN-npm-run-setup-IN-YOUR-CLONE-OF-CARDUMEN'
import { nodeRefusal } from './os/node-version.ts'

const refusal = nodeRefusal()
if (refusal !== undefined) throw new Error(refusal)
