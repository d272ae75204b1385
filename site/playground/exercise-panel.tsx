/** The editor of an exercise, its grade, and the run that shows why a check has failed. */
import type { JSX } from 'preact'
import { useLayoutEffect, useMemo, useReducer, useRef, useState } from 'preact/hooks'
import { language } from '../../src/console/page/page-language.ts'
import { Button, visible } from '../../src/console/page/page-elements.tsx'
import { SpaceTime } from '../../src/console/page/space-time/space-time-picture.tsx'
import { page } from './address.ts'
import { download } from './download.ts'
import { DraftEditor, useDraft } from './draft-editor.tsx'
import { t } from './exercise-words.ts'
import { Grader } from './grader.ts'
import { type Counterexample, graderPath, type Report, type Sheet } from './grader-messages.ts'
import { keepRun, keptRun } from './kept-runs.ts'
import type { Run } from './messages.ts'
import { RunPanel } from './playground.tsx'
import { Session } from './session.ts'
import { Either, Tool } from './tool.tsx'

type Check = Report['checks'][number]
type Standing =
  | { readonly kind: 'ungraded'; readonly why: string }
  | { readonly kind: 'grading'; readonly share: number }
  | { readonly kind: 'graded'; readonly report: Report; readonly text: string }

export function ExercisePanel({ sheet }: { readonly sheet: Sheet }): JSX.Element {
  const { name, fileName, skeleton } = sheet
  const draft = useDraft(page, `cardumen:exercise:${name}`, skeleton)
  const [played] = useState(() => sheet.run && { ...sheet.run, moves: keptRun()?.moves ?? [] })
  const [standing, setStanding] = useState<Standing>({ kind: 'ungraded', why: t.ungraded })
  const [shown, setShown] = useState<Counterexample & { readonly check: Check }>()
  const grader = useRef<Grader>(undefined)
  const status = useRef<HTMLParagraphElement>(null)
  const heading = useRef<HTMLHeadingElement>(null)
  useLayoutEffect(() => {
    if (shown === undefined) return
    heading.current?.focus({ preventScroll: true })
    // The page can scroll there only when the frame has grown.
    requestAnimationFrame(() => requestAnimationFrame(() => heading.current?.scrollIntoView({ block: 'center' })))
  }, [shown])

  const giveUp = (own: Grader | undefined, why: string): void => {
    if (own?.isClosed !== false) return
    own.close()
    setStanding({ kind: 'ungraded', why })
  }
  /** Each grade has a new Worker, in which no earlier solution has left anything. */
  const grade = async (moves?: readonly string[]): Promise<void> => {
    grader.current?.close()
    const own = (grader.current = new Grader())
    setStanding({ kind: 'grading', share: 0 })
    if (sheet.kind !== 'break') setShown(undefined)
    try {
      if (moves !== undefined) {
        status.current?.scrollIntoView({ block: 'center' })
        draft.replace(`${(await own.ask({ kind: 'write', name, moves, language })).join('\n')}\n`)
      }
      const { text } = draft
      let answer = await own.ask({ kind: 'grade', name, text, language })
      while (typeof answer === 'number') {
        setStanding({ kind: 'grading', share: answer })
        answer = await own.ask({ kind: 'continue' })
      }
      setStanding({ kind: 'graded', report: answer, text })
    } catch (error) {
      giveUp(own, (error as Error).message)
    }
  }
  const show = (check: Check): void => {
    const own = grader.current
    own?.ask({ kind: 'show', check: check.name }).then(
      (found) => setShown({ ...found, check }),
      ({ message }: Error) => giveUp(own, message),
    )
  }

  const isGrading = standing.kind === 'grading'
  const run = shown?.kind === 'schedule' ? shown.run : played
  return (
    <>
      <DraftEditor
        draft={draft}
        texts={{ label: t.solution, keys: t.keys, restore: t.reset }}
        isPlain={!fileName.endsWith('.ts')}
        onRun={() => void grade()}
      />
      <div class="tools">
        <button
          type="button"
          class="main"
          onClick={() => (isGrading ? giveUp(grader.current, t.stopped) : void grade())}
        >
          <Either is={isGrading} yes={t.stop} no={t.grade} />
        </button>
        <Button onClick={() => download(fileName, draft.text)}>{t.download(fileName)}</Button>
      </div>
      <p ref={status} class="grade notice" role="status">
        <Summary standing={standing} text={draft.text} />
      </p>
      {standing.kind === 'graded' && <Checks report={standing.report} onShow={show} />}
      {(shown ?? run) !== undefined && (
        <h2 ref={heading} tabIndex={-1}>
          {shown === undefined || sheet.kind === 'break' ? t.play : t.runOf(shown.check.about)}
        </h2>
      )}
      {run !== undefined && <Schedule run={run} onUse={sheet.run && ((moves) => void grade(moves))} />}
      {shown?.kind === 'recording' && (
        <Recording {...shown} why={sheet.kind === 'predict' ? undefined : shown.check.why} />
      )}
    </>
  )
}

function Summary({ standing, text }: { readonly standing: Standing; readonly text: string }): JSX.Element {
  if (standing.kind === 'ungraded') return <>{standing.why}</>
  if (standing.kind === 'grading')
    return (
      <label>
        {t.grading} <progress value={standing.share} />
      </label>
    )
  const { points, pointsMax } = standing.report
  return (
    <>
      <b>{t.points(points, pointsMax)}</b> {standing.text === text ? points === pointsMax && t.solved : t.outdated}
    </>
  )
}

/** Neighbours that fail for one reason share it. */
function Checks({ report, onShow }: { readonly report: Report; readonly onShow: (check: Check) => void }): JSX.Element {
  const groups: [Check, ...Check[]][] = []
  for (const check of report.checks) {
    const last = groups.at(-1)
    if (last !== undefined && last[0].why === check.why && !check.hasRun) last.push(check)
    else groups.push([check])
  }
  return (
    <ul class="checks">
      {groups.map((group) => {
        const [first] = group
        const isPassed = first.why === undefined
        return (
          <li key={first.name}>
            {group.map(({ name, about, points, pointsMax }) => (
              <div key={name}>
                <span class={isPassed ? 'badge good' : 'badge bad'}>
                  <span role="img" aria-label={isPassed ? t.passed : t.failed}>
                    {isPassed ? '✔' : '✖'}
                  </span>{' '}
                  {points}/{pointsMax}
                </span>{' '}
                {about} <code class="quiet">{name}</code>
              </div>
            ))}
            {!isPassed && <p>{first.why.split('\n').map(visible).join('\n')}</p>}
            {first.hasRun && (
              <button type="button" aria-label={`${t.show}: ${first.name}`} onClick={() => onShow(first)}>
                {t.show}
              </button>
            )}
          </li>
        )
      })}
    </ul>
  )
}

function Schedule(props: {
  readonly run: Run
  readonly onUse: ((moves: readonly string[]) => void) | undefined
}): JSX.Element {
  const { run, onUse } = props
  const session = useMemo(() => new Session(run, graderPath), [run])
  const [, redraw] = useReducer<number, void>((count) => count + 1, 0)
  useLayoutEffect(() => {
    session.onChange = () => {
      if (onUse !== undefined) keepRun(session.run)
      redraw()
    }
    void session.change(() => ({}))
    return () => session.close()
  }, [session])
  return (
    <div class="schedule">
      {onUse && (
        <Tool isOn={session.run.moves.length > 0} onClick={() => onUse(session.run.moves)}>
          {t.use}
        </Tool>
      )}
      <RunPanel session={session} first={{ ...run, ...(onUse && { moves: [] }) }} isManual={onUse !== undefined} />
    </div>
  )
}

function Recording(
  props: Counterexample & { readonly kind: 'recording'; readonly why: string | undefined },
): JSX.Element {
  const { events, omitted, countsSteps, why } = props
  const after = events.at(-1)
  const [chosen, setChosen] = useState(after)
  const violation = useMemo(() => (why && after ? { text: why, after } : undefined), [after])
  return (
    <div class="recording">
      {omitted > 0 && <p class="quiet">{t.omitted(omitted)}</p>}
      <SpaceTime
        {...{ events, violation, countsSteps }}
        selected={chosen && events.includes(chosen) ? chosen : after}
        label={t.show}
        onSelect={setChosen}
      />
    </div>
  )
}
