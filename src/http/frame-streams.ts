/** Combines streams of server-sent events. Each is read no faster than the client takes its frames. */
import { linkedSignal } from '../base/signal.ts'
import { Wakeup } from '../base/wakeup.ts'

/** Opens a stream, which must end soon after the signal aborts. */
export type Frames = (signal: AbortSignal) => AsyncGenerator<string, void>

export const heartbeat = ':\n\n'

/** The next frame of a stream. Unlike `Promise.race`, waiting for it again and again takes no more memory. */
interface Pending {
  readonly next: Promise<IteratorResult<string, void>>
  isSettled: boolean
}

/** Yields `opening` at once, which makes servers and proxies send the headers. */
export async function* withHeartbeats(
  opening: string,
  open: Frames,
  heartbeatMs: number,
  signal: AbortSignal,
): ReturnType<Frames> {
  yield opening
  using reading = linkedSignal(signal)
  const frames = open(reading.signal)
  const wakeup = new Wakeup()
  const timer = setInterval(() => wakeup.wake(), heartbeatMs)
  try {
    for (;;) {
      const pending = nextOf(frames, wakeup)
      while (!pending.isSettled) {
        await wakeup.next()
        if (!pending.isSettled) yield heartbeat
      }
      const { done, value } = await pending.next
      if (done === true) return
      timer.refresh()
      yield value
    }
  } finally {
    clearInterval(timer)
    reading.abort()
    await frames.return()
  }
}

/** Yields the frames of both streams as they come, and ends with `main`. */
export async function* interleaved(main: Frames, side: Frames, signal: AbortSignal): ReturnType<Frames> {
  using reading = linkedSignal(signal)
  const [mainFrames, sideFrames] = [main(reading.signal), side(reading.signal)]
  const wakeup = new Wakeup()
  let ofMain = nextOf(mainFrames, wakeup)
  let ofSide: Pending | undefined = nextOf(sideFrames, wakeup)
  try {
    for (;;) {
      if (ofSide?.isSettled === true) {
        const { done, value }: IteratorResult<string, void> = await ofSide.next
        if (done !== true) yield value
        ofSide = done === true ? undefined : nextOf(sideFrames, wakeup)
      } else if (ofMain.isSettled) {
        const { done, value } = await ofMain.next
        if (done === true) return
        yield value
        ofMain = nextOf(mainFrames, wakeup)
      } else await wakeup.next()
    }
  } finally {
    reading.abort()
    await Promise.all([mainFrames.return(), sideFrames.return()])
  }
}

function nextOf(frames: ReturnType<Frames>, wakeup: Wakeup): Pending {
  const pending = { next: frames.next(), isSettled: false }
  const onSettled = (): void => {
    pending.isSettled = true
    wakeup.wake()
  }
  pending.next.then(onSettled, onSettled)
  return pending
}
