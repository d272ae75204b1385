/** The audit, newest first, a page at a time. */
import type { JSX } from 'preact'
import type { ShownRecord } from '../../names/audit-page.ts'
import { adjust, parameter } from '../page-address.ts'
import { type ResultOf, useQuery, useSteady } from '../api.ts'
import { number, terms, time, words } from '../page-language.ts'
import { PageButtons, RowRange } from '../paging.tsx'
import { Answered, Badge, type Column, Empty, Link, MemberLink, Table, Text, visible } from '../page-elements.tsx'
import { FilterField } from './filter-field.tsx'

const acts = words<Readonly<Record<ShownRecord['what'], string>>>(
  {
    entered: 'entered',
    created: 'created',
    replaced: 'replaced',
    removed: 'removed',
    masks: 'changed masks',
    installed: 'installed',
    restricted: 'restricted',
    revoked: 'revoked all',
    'branch-revoked': 'revoked a branch',
    destroyed: 'destroyed',
    declared: 'declared',
    restarted: 'restarted',
    upgraded: 'upgraded',
    'rolled-back': 'rolled back',
    'given-up': 'gave up on',
    granted: 'granted',
    'grant-revoked': 'revoked a grant',
    'partner-connected': 'admitted a partner',
    'partner-called': 'served a partner',
    'partner-refused': 'refused a partner',
    connected: 'connected to',
    retried: 'retried',
    cancelled: 'cancelled',
    sent: 'sent a message',
    paused: 'paused',
    resumed: 'resumed',
    started: 'started',
    'started-again': 'started again',
    forked: 'forked',
    'undo-retried': 'retried undos',
    'undo-waived': 'waived undos',
    'ran-now': 'ran now',
    unpinned: 'unpinned',
    skipped: 'skipped calls',
    replayed: 'replayed',
    purged: 'purged',
    erased: 'erased',
    signalled: 'sent a signal',
    moved: 'moved',
    frozen: 'froze',
    thawed: 'thawed',
    drained: 'drained',
    undrained: 'ended a drain',
    stopped: 'stopped',
    revealed: 'revealed',
    requested: 'requested',
  },
  {
    entered: 'inscribió',
    created: 'creó',
    replaced: 'sustituyó',
    removed: 'quitó',
    masks: 'cambió máscaras',
    installed: 'instaló',
    restricted: 'restringió',
    revoked: 'revocó todas',
    'branch-revoked': 'revocó una rama',
    destroyed: 'destruyó',
    declared: 'declaró',
    restarted: 'reinició',
    upgraded: 'actualizó',
    'rolled-back': 'revirtió',
    'given-up': 'dejó de reiniciar',
    granted: 'concedió un permiso',
    'grant-revoked': 'revocó un permiso',
    'partner-connected': 'admitió a un socio',
    'partner-called': 'atendió a un socio',
    'partner-refused': 'rechazó a un socio',
    connected: 'se conectó a',
    retried: 'reintentó',
    cancelled: 'canceló',
    sent: 'envió un mensaje',
    paused: 'pausó',
    resumed: 'reanudó',
    started: 'inició',
    'started-again': 'repitió',
    forked: 'bifurcó',
    'undo-retried': 'reintentó compensaciones',
    'undo-waived': 'descartó compensaciones',
    'ran-now': 'ejecutó de inmediato',
    unpinned: 'desfijó',
    skipped: 'omitió llamadas',
    replayed: 'reprodujo',
    purged: 'purgó',
    erased: 'borró',
    signalled: 'envió una señal',
    moved: 'trasladó',
    frozen: 'congeló',
    thawed: 'descongeló',
    drained: 'vació',
    undrained: 'terminó un vaciado',
    stopped: 'detuvo',
    revealed: 'reveló',
    requested: 'solicitó',
  },
)

const t = words(
  {
    audit: 'Audit',
    filter: 'Name, user, object or branch',
    user: 'User',
    what: 'Action',
    any: 'any',
    failed: 'failed:',
    newer: 'Newer',
    older: 'Older',
    noMatch: 'No record matches the filter and the selected member.',
    none: 'There are no records yet. Each change of a name and each revocation appears here.',
    refused:
      'The audit has names from all directories. A console shows it only if it has the root directory with the rights owner and admin, for all operations.',
  },
  {
    audit: 'Auditoría',
    filter: 'Nombre, usuario, objeto o rama',
    user: 'Usuario',
    what: 'Acción',
    any: 'cualquiera',
    failed: 'falló:',
    newer: 'Más recientes',
    older: 'Más antiguos',
    noMatch: 'Ningún registro coincide con el filtro y el miembro seleccionado.',
    none: 'Aún no hay registros. Aquí aparece cada cambio de un nombre y cada revocación.',
    refused:
      'La auditoría contiene nombres de todos los directorios. Una consola solo la muestra si tiene el directorio raíz con los derechos owner y admin, para todas las operaciones.',
  },
)

const columns: readonly Column<ShownRecord>[] = [
  { title: terms.time, cell: ({ atMs }) => time(atMs) },
  { title: t.user, cell: ({ user }) => user },
  { title: terms.member, cell: ({ who }) => <MemberLink name={who} /> },
  {
    title: t.what,
    cell: ({ what, failed }) => (
      <>
        <Text>{Object.hasOwn(acts, what) ? acts[what] : what}</Text>{' '}
        {failed !== undefined && (
          <Badge tone="bad">
            {t.failed} {visible(failed)}
          </Badge>
        )}
      </>
    ),
  },
  { title: terms.name, cell: ({ name }) => name },
  {
    title: terms.object,
    cell: ({ object }) =>
      object !== '' && (
        <code>
          <Link to={{ filter: object, skip: undefined }}>{object}</Link>
        </code>
      ),
  },
  { title: terms.branch, cell: ({ branch = '' }) => <code>{visible(branch)}</code> },
]

export function AuditList(): JSX.Element {
  const given = Number(parameter('skip'))
  const skip = Number.isSafeInteger(given) && given > 0 ? given : 0
  const wanted = { filter: parameter('filter'), what: parameter('what'), member: parameter('member') }
  const answer = useSteady(useQuery('audit', { ...wanted, skip }, 5_000))
  const isFiltered = skip > 0 || Object.values(wanted).some((each) => each !== undefined)
  return (
    <Answered answer={answer}>
      {(page) =>
        page === null ? (
          <Empty command="npx cardumen audit">{t.refused}</Empty>
        ) : (
          <div class="audit">
            <Tools page={page} skip={skip} />
            {page.records.length > 0 && (
              <Table label={t.audit} columns={columns} rows={page.records} keyOf={({ position }) => position} />
            )}
            {page.records.length === 0 &&
              (isFiltered ? (
                <Empty>{t.noMatch}</Empty>
              ) : (
                <Empty command="npx cardumen mkdir /services">{t.none}</Empty>
              ))}
          </div>
        )
      }
    </Answered>
  )
}

function Tools({ page, skip }: { readonly page: NonNullable<ResultOf<'audit'>>; readonly skip: number }): JSX.Element {
  const { records, count, pageSize } = page
  const first = records[0]?.position
  return (
    <div class="tools">
      <FilterField name="filter" resets="skip" label={t.filter} />
      <label>
        {t.what}
        <select
          value={parameter('what') ?? ''}
          onChange={(event) => adjust({ what: event.currentTarget.value, skip: undefined })}
        >
          <option value="">{t.any}</option>
          {Object.entries(acts).map(([what, title]) => (
            <option key={what} value={what}>
              {title}
            </option>
          ))}
        </select>
      </label>
      <PageButtons
        titles={[t.newer, t.older]}
        back={skip === 0 ? undefined : { skip: Math.max(0, skip - pageSize) || undefined }}
        forward={skip + pageSize >= count ? undefined : { skip: skip + pageSize }}
      />
      {first !== undefined && <RowRange start={first} count={records.length} total={number(count)} />}
    </div>
  )
}
