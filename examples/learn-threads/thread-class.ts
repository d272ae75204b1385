/**
 * A thread that is a class with its own `run`. The instance is created in the thread, because instances cannot be sent between threads.
 *
 * `python/thread_class.py` is the same program in Python.
 */
import { Thread } from 'cardumen/threads'

const countdown = Thread.of<string>(new URL('./work.ts', import.meta.url), 'Countdown', {
  name: 'countdown',
  args: [3],
})
countdown.start()
console.log(`main: the countdown says ${await countdown.joinAsync()}`)
