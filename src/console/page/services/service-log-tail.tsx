/** The end of a kept service's log, as it grows. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { withoutSequences } from '../../../base/colours.ts'
import { type ResultOf, useQuery, useSteady } from '../api.ts'
import { number, words } from '../page-language.ts'
import { LogLines } from '../log-lines.tsx'
import { Answered, TextField } from '../page-elements.tsx'

type Line = ResultOf<'serviceLog'>[number]

const t = words(
  {
    log: 'Log',
    filter: 'Containing',
    tail: 'Last lines',
    pause: 'Pause',
    none: 'The log is empty.',
    noMatch: 'None of these lines contains that.',
  },
  {
    log: 'Registro',
    filter: 'Que contengan',
    tail: 'Últimas líneas',
    pause: 'Pausar',
    none: 'El registro está vacío.',
    noMatch: 'Ninguna de estas líneas lo contiene.',
  },
)

const tails = [200, 1_000, 5_000] as const
/** A page that shows more lines asks less often. */
const pauseMsPerLine = 5

export function ServiceLog({ path }: { readonly path: string }): JSX.Element {
  const [tail, setTail] = useState<number>(tails[0])
  const [filter, setFilter] = useState('')
  const [isPaused, setPaused] = useState(false)
  const answer = useSteady(useQuery('serviceLog', { path, tail }, isPaused ? Infinity : tail * pauseMsPerLine))
  const isWanted = (line: Line): boolean =>
    `${labelOf(line)} ${withoutSequences(line.text)}`.toLowerCase().includes(filter.toLowerCase())
  return (
    <>
      <div class="service-title">
        <h3>{t.log}</h3>
        <div class="tools">
          <TextField label={t.filter} value={filter} onText={setFilter} />
          <label>
            {t.tail}
            <select value={tail} onChange={({ currentTarget }) => setTail(Number(currentTarget.value))}>
              {tails.map((count) => (
                <option key={count} value={count}>
                  {number(count)}
                </option>
              ))}
            </select>
          </label>
          <button type="button" aria-pressed={isPaused} onClick={() => setPaused(!isPaused)}>
            {t.pause}
          </button>
        </div>
      </div>
      <Answered answer={answer}>
        {(all) => {
          const lines = all.filter(isWanted).map((line) => ({
            atMs: line.atMs,
            label: labelOf(line),
            text: line.stream === 'system' ? `\u001B[2;3m${line.text}` : line.text,
            isError: line.stream === 'stderr',
          }))
          return lines.length > 0 ? (
            <LogLines lines={lines} />
          ) : (
            <p class="quiet">{all.length > 0 ? t.noMatch : t.none}</p>
          )
        }}
      </Answered>
    </>
  )
}

function labelOf({ host, copy }: Line): string {
  return `${host}#${copy}`
}
