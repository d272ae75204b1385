/** The selected name: its row, what its object says, its capabilities, and the forms that narrow and revoke them. */
import type { JSX } from 'preact'
import { columnNames } from '../../../core/naming/column-names.ts'
import type { ShownRow } from '../../names/name-rows.ts'
import { rightsText } from '../../../kernel/capabilities/rights.ts'
import { type Answer, type ResultOf, useQuery } from '../api.ts'
import { number, terms, time, words } from '../page-language.ts'
import { Answered, Facts, Link, MemberLink, Text, visible, Said } from '../page-elements.tsx'
import { CapabilityFacts } from './capability-details.tsx'
import { KeptService } from './kept-service.tsx'
import { NarrowForm } from './narrow-form.tsx'
import { InspectForm, RevokeForm } from './revoke-forms.tsx'

const t = words(
  {
    details: 'The selected name',
    absent: 'There is no such name.',
    entered: 'Entered',
    by: 'by',
    masks: 'Masks',
    hidden: 'The masks of this name give the console no rights.',
    says: 'What the object says',
    figures: 'Its figures',
    work: 'Show its work',
    audit: 'Show its audit',
    capability: 'Capability',
    replica: (at: number, count: number) => `Capability ${at} of ${count}`,
    narrow: 'Make a narrower capability',
    inspect: 'Inspect or revoke a pasted capability',
    revoke: 'Revoke a branch, or all',
  },
  {
    details: 'El nombre seleccionado',
    absent: 'Ese nombre no existe.',
    entered: 'Inscrito',
    by: 'por',
    masks: 'Máscaras',
    hidden: 'Las máscaras de este nombre no dan ningún derecho a la consola.',
    says: 'Lo que dice el objeto',
    figures: 'Sus cifras',
    work: 'Ver su trabajo',
    audit: 'Ver su auditoría',
    capability: 'Capacidad',
    replica: (at: number, count: number) => `Capacidad ${at} de ${count}`,
    narrow: 'Crear una capacidad más limitada',
    inspect: 'Examinar o revocar una capacidad pegada',
    revoke: 'Revocar una rama, o todas',
  },
)

export function NameDetails({
  path,
  answer,
}: {
  readonly path: string
  readonly answer: Answer<ResultOf<'name'>>
}): JSX.Element {
  return (
    <section class="card name-details" aria-label={t.details}>
      <h2>
        <Text>{path}</Text>
      </h2>
      <Answered answer={answer}>{(name) => (name === null ? <p>{t.absent}</p> : <Found {...name} />)}</Answered>
    </section>
  )
}

function Found({ path, row, capabilities }: NonNullable<ResultOf<'name'>>): JSX.Element {
  const [first] = capabilities
  return (
    <>
      {row !== undefined && <RowFacts row={row} />}
      {first === undefined ? (
        <p>{t.hidden}</p>
      ) : (
        <>
          <p class="tools">
            {first.isWork && (
              <Link view="work" to={{ id: path }}>
                {t.work}
              </Link>
            )}
            <Link to={{ part: 'audit', filter: first.label, what: undefined, skip: undefined }}>{t.audit}</Link>
          </p>
          {first.isWork && <KeptService path={path} />}
          <h3>{t.says}</h3>
          <Info path={path} />
          {capabilities.map((facts, at) => (
            <div key={at}>
              <h3>{capabilities.length === 1 ? t.capability : t.replica(at + 1, capabilities.length)}</h3>
              <CapabilityFacts of={facts} />
            </div>
          ))}
          <details class="form">
            <summary>{t.narrow}</summary>
            <NarrowForm path={path} held={first.rights} />
          </details>
          <details class="form">
            <summary>{t.inspect}</summary>
            <InspectForm path={path} />
          </details>
          <details class="form">
            <summary>{t.revoke}</summary>
            <RevokeForm path={path} version={first.isTop ? undefined : row?.version} />
          </details>
        </>
      )}
    </>
  )
}

function RowFacts({ row: { enteredMs, enteredBy, version, masks = [] } }: { readonly row: ShownRow }): JSX.Element {
  const columns = columnNames.map((name, at) => [name, masks[at] ?? 0] as const)
  const used = columns.filter(([name, mask]) => name !== 'fourth' || mask !== 0)
  return (
    <Facts
      of={[
        [
          t.entered,
          <>
            {time(enteredMs)} {t.by} <MemberLink name={enteredBy} />
          </>,
        ],
        [terms.version, number(version)],
        [
          t.masks,
          used.map(([name, mask]) => (
            <div key={name}>
              <code>
                {name}: {rightsText(mask)}
              </code>
            </div>
          )),
        ],
      ]}
    />
  )
}

function Info({ path }: { readonly path: string }): JSX.Element {
  return (
    <Answered answer={useQuery('nameInfo', { path }, 3_000)}>
      {({ info, figures }) => (
        <>
          <p>
            <Said>{info}</Said>
          </p>
          {figures.length > 0 && (
            <details>
              <summary>{t.figures}</summary>
              <Facts of={figures.map(([name, value]) => [visible(name), value])} />
            </details>
          )}
        </>
      )}
    </Answered>
  )
}
