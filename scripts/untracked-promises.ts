/**
 * Loads `node:test` without its tracking of promises, which more than doubles the time of every simulation. Import this before any test.
 *
 * The runner tracks promises to know which test is running after an `await`. Without that, a stray error fails its file instead of its test, and
 * `it` and `after` must be called before the first `await` of a `describe`. Node has no option for this, so we add one to the hook that it creates.
 * The runner of Node 26.15 creates no such hook, so this changes nothing there.
 */
import asyncHooks from 'node:async_hooks'

const { createHook } = asyncHooks
asyncHooks.createHook = (callbacks) => createHook({ ...callbacks, trackPromises: false })
await import('node:test')
asyncHooks.createHook = createHook
