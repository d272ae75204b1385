/** Gives the event loop a turn before each test. Node reports nothing without one, so a long row of tests that never wait would look stuck. */
import { beforeEach } from 'node:test'

// A test that mocks the timers leaves this one real for its subtests.
const { setImmediate } = globalThis
beforeEach(() => new Promise((resolve) => setImmediate(resolve)))
