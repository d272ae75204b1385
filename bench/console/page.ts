/** The page over a small system: its size, the time to its first picture, and its frames under a flood of messages. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Browser, Page } from 'playwright-core'
import { interleave, pick } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import { type BenchConsole, RECORDING_MS, startConsole } from './bench-console.ts'
import { launchBrowser, open, timeToDraw, withoutBrowser } from './browser.ts'
import { startSteadyCalls } from './steady-calls.ts'
import { type CallNews, isWhole, type Side, whileWatching } from './watch.ts'

const FIRST_PICTURE_MS_BOUND = { atMost: 1_100, goal: 500 }
const SIZE_KB_MAX = 150
const FRAMES_PER_SECOND_MIN = 50
/** A request and a reply for each call. */
const MESSAGES_PER_SECOND = 5_000
const ROUNDS_MAX = 3
/** By then the page's window of calls is full. */
const FILL_MS = 2_000
const PICTURES: Readonly<Record<string, string>> = { '/system': 'main tbody tr', '/calls': '.space-time .node' }

interface Frames {
  readonly perSecond: number
  readonly longestMs: number
  /** How often the picture changed. */
  readonly changes: number
}

export async function measurePage({ effort, progress, folder }: Context): Promise<SuiteResult> {
  if (withoutBrowser !== undefined) return withoutBrowser
  await using stack = new AsyncDisposableStack()
  await startSteadyCalls(stack, folder, 3)
  const watcher = stack.use(await startConsole(folder))
  const browser = stack.use(await launchBrowser())
  const sizeKb = await sizeKbOf(browser, watcher)
  let watchedMs = Number.NEGATIVE_INFINITY
  const drawn = await interleave(Object.keys(PICTURES), Math.min(effort.rounds, ROUNDS_MAX), progress, async (view) => {
    await delay(Math.max(0, watchedMs + RECORDING_MS - performance.now()))
    // A new console has no earlier calls to show.
    await using fresh = await startConsole(folder)
    const drawnMs = await timeToDraw(browser, fresh.link(view), PICTURES[view] ?? '')
    if (view === '/calls') watchedMs = performance.now()
    return drawnMs
  })
  progress.say('recording calls')
  await whileWatching(watcher, () => delay(FILL_MS))
  watcher.replaced.set('calls', replayOf(await watcher.ask<CallNews>('calls', { after: 0 })))
  const { page } = await open(browser, watcher.link('/calls'), PICTURES['/calls'] ?? '')
  await delay(FILL_MS)
  const frames = await interleave(['frames'], effort.rounds, progress, () => framesOf(page, effort.throughputMs))
  if (pick(frames, 'frames', ({ changes }) => changes).every((changes) => changes === 0))
    throw new Error('the picture stood still')
  const first = (what: string, view: string): Row => ({
    what: `from the link to the first picture: ${what}`,
    value: median(pick(drawn, view, Number)),
    unit: 'ms',
    bound: FIRST_PICTURE_MS_BOUND,
  })
  const flood = `${MESSAGES_PER_SECOND.toLocaleString('en-US')} messages a second`
  return {
    rows: [
      { what: 'the page, compressed', value: sizeKb, unit: 'KB', bound: { atMost: SIZE_KB_MAX } },
      first('System', '/system'),
      first('Calls', '/calls'),
      {
        what: `${flood}: frames`,
        value: median(pick(frames, 'frames', ({ perSecond }) => perSecond)),
        unit: '/s',
        bound: { atLeast: FRAMES_PER_SECOND_MIN },
      },
      {
        what: `${flood}: the longest frame of a round`,
        value: median(pick(frames, 'frames', ({ longestMs }) => longestMs)),
        unit: 'ms',
      },
    ],
    skipped: [],
    raw: { drawn: Object.fromEntries(drawn), frames: Object.fromEntries(frames) },
  }
}

/** All that the browser loads, except the answers of operations. */
async function sizeKbOf(browser: Browser, watcher: BenchConsole): Promise<number> {
  const { page } = await open(browser, watcher.link('/system'), PICTURES['/system'] ?? '')
  const sizeBytes = await page.evaluate<number>(`performance.getEntries()
    .filter(({ name }) => !name.includes('/api/')).reduce((sum, { encodedBodySize = 0 }) => sum + encodedBodySize, 0)`)
  await page.close()
  return sizeBytes / 1_000
}

/** Each answer has the recorded calls that are due since the last one, under new ids and at new times. */
function replayOf(recorded: CallNews): () => CallNews {
  const calls = recorded.calls.filter(isWhole)
  const gapMs = 2_000 / MESSAGES_PER_SECOND
  let startMs: number | undefined
  let sent = 0
  return () => {
    startMs ??= Date.now()
    const due: CallNews['calls'][number][] = []
    for (; startMs + sent * gapMs <= Date.now(); sent++) {
      const { id, atCaller, atServer, ...rest } = calls[sent % calls.length] ?? {}
      if (atCaller === undefined || atServer === undefined) throw new Error('no call was recorded')
      const byMs = startMs + sent * gapMs - atCaller.beganMs
      due.push({ ...rest, id: `${id}/${sent}`, atCaller: moved(atCaller, byMs), atServer: moved(atServer, byMs) })
    }
    return { ...recorded, next: sent, calls: due }
  }
}

function moved(side: Side, byMs: number): Side {
  const { beganMs, startedMs = beganMs, endedMs = startedMs } = side
  return { ...side, beganMs: beganMs + byMs, startedMs: startedMs + byMs, endedMs: endedMs + byMs }
}

function framesOf(page: Page, durationMs: number): Promise<Frames> {
  return page.evaluate(`new Promise((resolve) => requestAnimationFrame((startMs) => {
    let [frames, longestMs, lastMs, changes] = [0, 0, startMs, 0]
    const observer = new MutationObserver(() => changes++)
    observer.observe(document.querySelector('.space-time svg'), { subtree: true, childList: true, characterData: true })
    const onFrame = (nowMs) => {
      frames++
      longestMs = Math.max(longestMs, nowMs - lastMs)
      lastMs = nowMs
      if (nowMs - startMs < ${durationMs}) return requestAnimationFrame(onFrame)
      observer.disconnect()
      resolve({ perSecond: (1000 * frames) / (nowMs - startMs), longestMs, changes })
    }
    requestAnimationFrame(onFrame)
  }))`)
}
