/** The process groups, and the members of the one that `id` selects, each with the view that it has reached. */
import type { JSX } from 'preact'
import type { InspectedMember } from '../../../coordination/groups/inspect.ts'
import { parameter } from '../page-address.ts'
import { type ResultOf, useQuery, useSteady } from '../api.ts'
import { counted, number, terms, words } from '../page-language.ts'
import { PageButtons, RowRange } from '../paging.tsx'
import { Answered, Badge, type Column, Empty, Link, MemberLink, Problem, Table, Text } from '../page-elements.tsx'
import { MemberList } from './member-list.tsx'

type Group = ResultOf<'groups'>['rows'][number]

const t = words(
  {
    groups: 'Groups',
    group: 'Group',
    selected: 'The selected group',
    view: 'View',
    viewText: (view: string, count: number) => `no. ${view} (${counted(count, 'member')})`,
    sequencer: 'Orders the messages',
    resilience: 'Resilience',
    joining: 'joining',
    silent: 'no answer',
    about:
      'Oldest first; the first orders the messages. Views and messages share one numbering. A member that stays at an earlier view than the others is behind.',
    cut: 'The system has too many names to read them all, so some groups may be missing.',
    empty: 'The group has no members.',
    none: 'Process groups appear here, with their members and their view. To join one in a program:',
  },
  {
    groups: 'Grupos',
    group: 'Grupo',
    selected: 'El grupo seleccionado',
    view: 'Vista',
    viewText: (view: string, count: number) => `n.º ${view} (${counted(count, 'miembro')})`,
    sequencer: 'Ordena los mensajes',
    resilience: 'Resiliencia',
    joining: 'uniéndose',
    silent: 'no responde',
    about:
      'Primero el más antiguo, que ordena los mensajes. Las vistas y los mensajes comparten una numeración. Un miembro que sigue en una vista anterior a la de los demás va retrasado.',
    cut: 'El sistema tiene demasiados nombres para leerlos todos, así que puede faltar algún grupo.',
    empty: 'El grupo no tiene miembros.',
    none: 'Aquí aparecen los grupos de procesos, con sus miembros y su vista. Para unirse a uno en un programa:',
  },
)

const pauseMs = 2_000
const groupColumns: readonly Column<Group>[] = [
  { title: t.group, cell: ({ path }) => <Link to={{ id: path }}>{path}</Link> },
  { title: terms.members, cell: ({ members }) => <MemberList members={members} /> },
  { title: t.sequencer, cell: ({ members: [oldest] }) => oldest?.name },
  { title: t.view, cell: ({ members: [oldest] }) => oldest && viewCell(oldest) },
]
const memberColumns: readonly Column<InspectedMember>[] = [
  { title: terms.member, cell: ({ name }) => <MemberLink name={name} /> },
  { title: terms.host, cell: ({ host }) => host },
  { title: t.view, cell: viewCell },
  { title: t.resilience, isNumber: true, cell: ({ resilience }) => number(resilience) },
]

export function GroupsTab(): JSX.Element {
  const path = parameter('id')
  const wanted = Number(parameter('page'))
  const page = Number.isSafeInteger(wanted) && wanted > 0 ? wanted : 1
  const answer = useSteady(useQuery('groups', { page }, pauseMs))
  return (
    <>
      {path?.startsWith('/') === true && <Selected path={path} />}
      <Answered answer={answer}>
        {({ rows, isCut, number: at, pages, start, total }) => (
          <>
            {isCut && <p class="notice warning">{t.cut}</p>}
            {rows.length === 0 ? (
              <Empty command="await system.group('/groups/cache').join({ onMessage })">{t.none}</Empty>
            ) : (
              <Table
                label={t.groups}
                columns={groupColumns}
                rows={rows}
                keyOf={({ id }) => id}
                isSelected={(group) => group.path === path}
              />
            )}
            {pages > 1 && (
              <div class="tools">
                <PageButtons
                  back={at > 1 ? { page: at - 1 } : undefined}
                  forward={at < pages ? { page: at + 1 } : undefined}
                />
                <RowRange start={start} count={rows.length} total={number(total)} />
              </div>
            )}
          </>
        )}
      </Answered>
    </>
  )
}

/** Shows nothing for a selection of another view. */
function Selected({ path }: { readonly path: string }): JSX.Element | undefined {
  const { result: members, failure } = useQuery('group', { path }, pauseMs)
  if (failure !== undefined) return <Problem failure={failure} />
  if (members === undefined || members === null) return undefined
  return (
    <section class="card" aria-label={t.selected}>
      <h2>
        <Text>{path}</Text>
      </h2>
      <p class="quiet">{members.length === 0 ? t.empty : t.about}</p>
      {members.length > 0 && (
        <Table label={terms.members} columns={memberColumns} rows={members} keyOf={({ id }) => id} />
      )}
    </section>
  )
}

function viewCell({ view }: InspectedMember): JSX.Element | string {
  if (view === undefined) return <Badge tone="warning">{t.silent}</Badge>
  return view.memberCount === 0 ? (
    <Badge tone="busy">{t.joining}</Badge>
  ) : (
    t.viewText(number(view.number), view.memberCount)
  )
}
