/** How deaths and deployments are shown: their signs and labels in a chart, and their table. */
import type { JSX } from 'preact'
import type { Mark } from '../../../core/members/history-rows.ts'
import { parameter } from '../page-address.ts'
import { terms, time, words } from '../page-language.ts'
import { MemberLink, Table, Text, visible } from '../page-elements.tsx'

const t = words(
  {
    kinds: { died: 'died', gone: 'left or died', deployed: 'deployed', left: 'left' },
    marks: 'Deaths and deployments',
    event: 'Event',
    subject: 'Member or module',
    after: (when: string) => `after ${when}`,
    none: 'No member has died in this range, and nothing was deployed.',
    more: 'Only the most recent are shown. Choose a shorter range.',
  },
  {
    kinds: { died: 'murió', gone: 'se fue o murió', deployed: 'desplegado', left: 'se fue' },
    marks: 'Muertes y despliegues',
    event: 'Evento',
    subject: 'Miembro o módulo',
    after: (when: string) => `después de ${when}`,
    none: 'En este intervalo no ha muerto ningún miembro ni se ha desplegado nada.',
    more: 'Solo se muestran los más recientes. Elija un intervalo más corto.',
  },
)

/** Where labels would cover each other, the one with the lowest rank is shown. `tone` is a class and a colour. */
export const looks = {
  died: { rank: 0, sign: '✖', tone: 'bad', colour: '--bad', dash: [] },
  gone: { rank: 1, sign: '▲', tone: 'warning', colour: '--warning', dash: [2, 3] },
  deployed: { rank: 2, sign: '◆', tone: 'busy', colour: '--accent', dash: [5, 3] },
  left: { rank: 3, sign: '○', tone: 'quiet', colour: '--quiet', dash: [2, 3] },
} as const

const labelCharactersMax = 16

export function labelOf(mark: Mark): string {
  const name = visible(mark.kind === 'deployed' ? (mark.module?.split('/').at(-1) ?? mark.version) : mark.member)
  const short = name.length > labelCharactersMax ? `${name.slice(0, labelCharactersMax - 1)}…` : name
  return `${looks[mark.kind].sign} ${short}`
}

/** For screen readers. */
export function sentenceOf(mark: Mark): string {
  return `${visible(mark.kind === 'deployed' ? (mark.module ?? `Cardumen ${mark.version}`) : mark.member)} ${t.kinds[mark.kind]}`
}

export function MarksTable(props: { readonly marks: readonly Mark[]; readonly hasMore: boolean }): JSX.Element {
  return (
    <>
      <h2>{t.marks}</h2>
      {props.marks.length === 0 ? (
        <p class="quiet">{t.none}</p>
      ) : (
        <Table
          label={t.marks}
          rows={props.marks}
          keyOf={(mark) => JSON.stringify(mark)}
          isSelected={({ member }) => member !== undefined && member === parameter('member')}
          columns={[
            { title: terms.time, cell: whenOf },
            { title: t.event, cell: eventOf },
            { title: t.subject, cell: subjectOf },
            { title: terms.host, cell: ({ host }) => host },
          ]}
        />
      )}
      {props.hasMore && <p class="quiet">{t.more}</p>}
    </>
  )
}

function whenOf(mark: Mark): string {
  return mark.kind !== 'deployed' && mark.isUnwitnessed === true ? t.after(time(mark.atMs)) : time(mark.atMs)
}

function eventOf({ kind }: Mark): JSX.Element {
  return (
    <span class={`badge ${looks[kind].tone}`}>
      <span aria-hidden="true">{looks[kind].sign}</span> {t.kinds[kind]}
    </span>
  )
}

function subjectOf(mark: Mark): JSX.Element {
  if (mark.kind !== 'deployed') return <MemberLink name={mark.member} />
  return (
    <>
      <Text>{mark.module ?? 'Cardumen'}</Text> <code class="quiet">{visible(mark.version)}</code>
    </>
  )
}
