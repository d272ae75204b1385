/** The controls of a playground, and what it says about the run. */
import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Text, visible } from '../../src/console/page/page-elements.tsx'
import { givenRun, offersAll } from './address.ts'
import { Board } from './board.tsx'
import type { CodePanelProps } from './code-panel.tsx'
import { download } from './download.ts'
import { useInView } from './in-view.ts'
import { algorithmOf, keptRun } from './kept-runs.ts'
import { movesMax, type Run, type Setting, type View } from './messages.ts'
import { fetchText } from './runner.ts'
import type { Session } from './session.ts'
import { Either, Tool } from './tool.tsx'
import { t } from './words.ts'

/** @param linked - a run from the URL whose code waits for a click. */
export function Playground(props: { readonly session: Session; readonly linked: Run | undefined }): JSX.Element {
  const { session } = props
  const { run, view } = session
  const [linked, setLinked] = useState(props.linked)
  const [editor, setEditor] = useState<'shown' | 'hidden' | undefined>(
    (linked ?? run).code === undefined ? undefined : 'shown',
  )
  const algorithm = algorithmOf(linked ?? run)
  const change = (changed: (from: Run) => Partial<Run>): void => void session.change(changed)
  const runCode = (code: string | undefined): void => {
    setLinked(undefined)
    change(() => ({ ...(linked && { variant: linked.variant, members: linked.members, moves: linked.moves }), code }))
  }
  const save = async (): Promise<void> => {
    await session.change(() => ({ action: { kind: 'save' } }))
    if (session.view?.file !== undefined) download(`${algorithm}.jsonl`, session.view.file)
  }
  // After a reload, the link has the code that the student has run last, and the draft may be newer.
  const foreign = linked?.code === keptRun(algorithm)?.code ? undefined : linked?.code
  const codePanel = editor !== undefined && (
    <div hidden={editor === 'hidden'}>
      <LazyCodePanel key={algorithm} {...{ algorithm, foreign }} onRun={runCode} />
    </div>
  )
  const hasMoves = run.moves.length > 0
  // The editor has one place in both cases, so that it keeps its text when the code of a link has run.
  return (
    <>
      {linked === undefined ? (
        <div class="tools">
          {offersAll ? (
            <Picker
              name={algorithm}
              onPick={(variant) =>
                change(() => ({ variant, members: undefined, moves: [], code: undefined, ...keptRun(variant) }))
              }
            />
          ) : (
            <b>{visible(algorithm)}</b>
          )}
          {view?.settings.map((setting) => (
            <Choice
              key={setting.name}
              {...setting}
              onChoose={(value) => change((from) => withSetting(from, setting.name, value))}
            />
          ))}
          <button
            type="button"
            class="once"
            aria-expanded={editor === 'shown'}
            onClick={() => setEditor(editor === 'shown' ? 'hidden' : 'shown')}
          >
            {t.edit}
          </button>
          <Tool isOn={hasMoves && run.code === undefined} onClick={() => void save()}>
            {t.save}
          </Tool>
        </div>
      ) : (
        <p class="notice warning">{t.linked}</p>
      )}
      {codePanel}
      {linked === undefined && <RunPanel session={session} first={givenRun} />}
    </>
  )
}

function LazyCodePanel(props: Omit<CodePanelProps, 'original'>): JSX.Element {
  const [loaded, setLoaded] = useState<{ Panel: (props: CodePanelProps) => JSX.Element; original: string } | Error>()
  useEffect(() => {
    Promise.all([
      import('./code-panel.tsx').catch(() => Promise.reject(new Error(t.notLoaded('code-panel.js')))),
      fetchText(`algorithms/${encodeURIComponent(props.algorithm)}.txt`),
    ]).then(([{ CodePanel }, original]) => setLoaded({ Panel: CodePanel, original }), setLoaded)
  }, [])
  if (loaded === undefined) return <p class="quiet">{t.loading}</p>
  if (loaded instanceof Error)
    return (
      <p class="notice bad" role="alert">
        {loaded.message}
      </p>
    )
  return <loaded.Panel {...props} original={loaded.original} />
}

export function RunPanel(props: {
  readonly session: Session
  /** The run to start over with if the session has none to show. */
  readonly first: Run
  /** Leaves out the search, where finding the bug is the exercise. */
  readonly isManual?: boolean
}): JSX.Element {
  const { session, first, isManual } = props
  const { run, view, activity, undone } = session
  const [seed, setSeed] = useState(1)
  const [hasFaults, setHasFaults] = useState(false)
  const change = (changed: (from: Run) => Partial<Run>): void => void session.change(changed)
  const isOpen = view !== undefined && view.violation === undefined && run.moves.length < movesMax
  const hasMoves = run.moves.length > 0
  return (
    <>
      <div class="tools">
        <Tool isOn={hasMoves} onClick={() => change(({ moves }) => ({ moves: moves.slice(0, -1) }))}>
          {t.undo}
        </Tool>
        <Tool
          isOn={undone.length > 0}
          onClick={() => change(({ moves }) => ({ moves: [...moves, ...session.undone.slice(0, 1)] }))}
        >
          {t.redo}
        </Tool>
        <Tool
          isOn={hasMoves || view === undefined}
          onClick={() => change(() => (view === undefined ? first : { moves: [] }))}
        >
          {t.reset}
        </Tool>
        {!isManual && (
          <Tool isOn={isOpen} onClick={() => (activity === 'searching' ? session.stop() : void session.search(false))}>
            <Either is={activity === 'searching'} yes={t.stop} no={t.search} />
          </Tool>
        )}
        <span class="together">
          <Tool
            isOn={isOpen}
            onClick={() => (activity === 'playing' ? session.stop() : void session.play(seed, hasFaults))}
          >
            <Either is={activity === 'playing'} yes={t.pause} no={t.play} />
          </Tool>
          <label>
            {t.seed}
            <input
              type="number"
              min={0}
              defaultValue="1"
              onInput={({ currentTarget }) => setSeed(Math.trunc(currentTarget.valueAsNumber) || 0)}
            />
          </label>
          <label>
            <input type="checkbox" checked={hasFaults} onChange={() => setHasFaults(!hasFaults)} />
            {t.withFaults}
          </label>
        </span>
      </div>
      <Verdict session={session} />
      {view !== undefined && (
        <Board
          key={`${run.variant} ${run.members}`}
          view={view}
          onMove={(move) => change(({ moves }) => ({ moves: [...moves, move] }))}
        />
      )}
    </>
  )
}

function Verdict({ session }: { readonly session: Session }): JSX.Element {
  const { view, action, error, dropped, activity } = session
  const { search, departures = [] } = view ?? {}
  const isBad = error !== undefined || view?.violation !== undefined
  const isOdd = view?.blocked !== undefined || departures.length > 0 || dropped > 0
  const remarks = [
    session.run.code !== undefined && t.edited,
    dropped > 0 && t.dropped(dropped),
    view?.moves.length === movesMax && t.full,
    activity === 'searching' ? t.searching : search && t.searched[search.verdict](search.states),
    departures.length > 0 && `${t.left} ${departures.map((each) => t.departures[each]).join('; ')}.`,
  ].filter(Boolean)
  const canSearchOutside = action?.kind === 'search' && !action.leavesAssumptions && search?.verdict !== 'violated'
  const element = useInView<HTMLDivElement>(isBad || view?.blocked !== undefined)
  return (
    <div ref={element} class={`verdict notice ${isBad ? 'bad' : isOdd ? 'warning' : ''}`} role="status">
      {error !== undefined ? (
        <Text>{error}</Text>
      ) : view === undefined ? (
        t.loading
      ) : (
        <>
          {standing(view)} {remarks.join(' ')}
        </>
      )}{' '}
      {canSearchOutside && (
        <Tool isOn={activity === undefined} onClick={() => void session.search(true)}>
          {t.searchOutside}
        </Tool>
      )}
    </div>
  )
}

function standing({ moves, violation, blocked, isAtRest }: View): ComponentChildren {
  const text = violation ?? blocked
  if (text === undefined)
    return moves.length === 0 ? t.begin : `${t.steps(moves.length)} ${isAtRest ? t.rests : t.holds}`
  return (
    <>
      {t.steps(moves.length)} {violation === undefined ? t.blocked : t.broken}{' '}
      <b>
        <Text>{text.replace(/\.?$/, '.')}</Text>
      </b>
    </>
  )
}

function Choice({
  name,
  value,
  values,
  onChoose,
}: Setting & { readonly onChoose: (value: string) => void }): JSX.Element {
  return (
    <label>
      {name === 'members' ? t.members : name === 'break' ? t.bug : visible(name)}
      <select value={value} onChange={({ currentTarget }) => onChoose(currentTarget.value)}>
        {values.map((each) => (
          <option key={each} value={each}>
            {visible(each) || t.none}
          </option>
        ))}
      </select>
    </label>
  )
}

function Picker({ name, onPick }: { readonly name: string; readonly onPick: (name: string) => void }): JSX.Element {
  const [names, setNames] = useState([name])
  useEffect(() => {
    // Without the list, the one algorithm can still be played.
    fetchText('algorithms.txt').then(
      (text) => setNames(text.split('\n')),
      () => undefined,
    )
  }, [])
  return <Choice name={t.algorithm} value={name} values={names} onChoose={onPick} />
}

/** A planted bug keeps the moves, so that the same schedule can be seen with it and without it. */
function withSetting({ variant, moves }: Run, name: string, value: string): Partial<Run> {
  if (name === 'members') return { members: Number(value), moves: [] }
  const others = variant.split(',').filter((part) => !part.startsWith(`${name}=`))
  return {
    variant: [...others, ...(value === '' ? [] : [`${name}=${value}`])].join(),
    moves: name === 'break' ? moves : [],
  }
}
