/**
 * Writes the figures of docs/reference/limits.md from the constants in the source.
 *
 * The words of the page are written by hand, units included. The constants are read as text, since most are not exported.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../tools.ts'

const thisFile = 'scripts/reference/limits.ts'

/** Each row of docs/reference/limits.md with its constant, and how many of those the product itself takes. */
const limits: readonly (readonly [what: string, file: string, name: string, reserved?: number])[] = [
  ['Time for a call, queues and retries included', 'src/kernel/calls/calls.ts', 'defaultTimeoutMs'],
  ['Calls that a service handles at once', 'src/kernel/calls/dispatch.ts', 'defaultConcurrency'],
  ['Calls that wait in a mailbox', 'src/kernel/calls/dispatch.ts', 'defaultMailbox'],
  ['Size of all calls in a mailbox', 'src/protocols/rpc/state.ts', 'mailboxBytesMax'],
  ['Calls from one member to another at once', 'src/protocols/rpc/state.ts', 'slotsMax'],
  ['One-way calls of a member in progress', 'src/kernel/calls/calls.ts', 'oneWayAheadMax'],
  ['Calls that wait at the caller for one member', 'src/protocols/rpc/state.ts', 'waitingMax'],
  ['Replies kept for a caller that has not acknowledged them', 'src/protocols/rpc/state.ts', 'retainedBytesMax'],
  ['Items of a stream that wait at the reader', 'src/kernel/calls/calls.ts', 'streamWindow'],
  ['Size of an argument or result', 'src/base/frames/cells.ts', 'messageBytesMax'],
  ['Nesting of arrays and objects', 'src/base/codec/sendable.ts', 'depthMax'],
  ['Time for a service to move', 'src/kernel/ports/port-moves.ts', 'moveTimeoutMsDefault'],
  ['Time for a fault handler to answer', 'src/platform/processes.ts', 'faultTimeoutMs'],
  ['Operations of a service', 'src/kernel/service.ts', 'operationsPerServiceMax'],
  ['Time that a process may be stopped', 'src/kernel/member.ts', 'leaseTtlMsDefault'],
  ['Time for running calls when a member or service closes', 'src/kernel/closing-time.ts', 'closeTimeoutMsDefault'],
  ['Members of a system', 'src/engines/sqlite/sqlite-bounds.ts', 'leasesMax'],
  ['Members that `up` starts', 'src/system/node/daemons/up.ts', 'membersMax'],
  ['Unread bytes of a link through the database', 'src/core/node/hosts/stream-relay.ts', 'unreadBytesMax'],
  ['Hosts that a join token names', 'src/core/node/hosts/token.ts', 'tokenAgentsMax'],
  ['Free space on the disk of the state folder', 'src/engines/sqlite/sqlite-bounds.ts', 'freeBytesReserved'],
  ['Time in which a request to etcd is tried again', 'src/engines/etcd/etcd-client.ts', 'timeoutMsDefault'],
  ['Characters in the prefix of a system', 'src/engines/etcd/etcd-address.ts', 'prefixLengthMax'],
  ['Size of a capability', 'src/kernel/capabilities/capability.ts', 'capabilityBytesMax'],
  [
    'Restrictions in a capability; rights, operations, expiry and holder count one each',
    'src/kernel/capabilities/capability.ts',
    'caveatsMax',
  ],
  [
    'Revoked branches of an object; holders without the right `admin` can use half of them',
    'src/kernel/capabilities/revocations.ts',
    'revokedBranchesMax',
  ],
  ['Objects of a server with revocations', 'src/kernel/capabilities/revocations.ts', 'revokedObjectsMax'],
  ['Refused capabilities of one peer, after a first 200', 'src/kernel/capabilities/refusals.ts', 'refusedPerSecondMax'],
  ['Capabilities that a process starts with', 'src/core/naming/environment.ts', 'capabilitiesMax'],
  ['Entries of one action in the audit', 'src/kernel/standard/audit.ts', 'auditRowsMax'],
  ['Length of a name', 'src/core/naming/directory/row-names.ts', 'nameLengthMax'],
  ['Names in a path', 'src/core/naming/directory/interface.ts', 'pathComponentsMax'],
  ['Rows of a directory', 'src/core/naming/directory/interface.ts', 'rowsPerDirectoryMax'],
  ['Files, and folders, that an export remembers', 'src/files/node/export/exported-objects.ts', 'exportedObjectsMax'],
  ['Capabilities in a row', 'src/core/naming/directory/interface.ts', 'capabilitiesPerRowMax'],
  ['Changes in one `install`', 'src/core/naming/directory/interface.ts', 'changesPerInstallMax'],
  ['Paths in one `lookupMany`', 'src/core/naming/directory/interface.ts', 'pathsPerLookupMax'],
  ['Files that `put`, `get` or `cp` transfers at once', 'src/cli/files/file-transfer.ts', 'filesAtOnceMax'],
  ['Smallest file whose transfer can be continued', 'src/cli/files/file-transfer.ts', 'continuedBytesMin'],
  ['`--copies` of `put` and `cp`', 'src/files/storage/interface.ts', 'copiesMax'],
  ['Size of a file in the database or a bucket', 'src/core/contents/content-upload.ts', 'uploadBytesMax'],
  ['Paths in a transaction over files', 'src/core/naming/directory/interface.ts', 'changesPerInstallMax'],
  ['Changes that a handle keeps in memory', 'src/files/storage/access/handle.ts', 'pendingBytesMax'],
  ['Gap before a write', 'src/files/storage/access/handle.ts', 'gapBytesMax'],
  ['Handles that read one file under central control', 'src/files/storage/access/open.ts', 'centralReadersMax'],
  ['Time for a function', 'src/compute/client.ts', 'jobTimeoutMsDefault'],
  ['Functions that wait at one member', 'src/compute/jobs/job-pool.ts', 'jobsQueuedMax'],
  ['Calls of a `map` in flight', 'src/compute/jobs/remote-map.ts', 'concurrencyMax'],
  ['Memory of a thread, heap and buffers', 'src/compute/server.ts', 'memoryMegabytesDefault'],
  ['Unread output kept of a program', 'src/compute/programs/remote-program.ts', 'outputKeptBytesMax'],
  ['Ended programs that a member remembers', 'src/compute/programs/program-table.ts', 'programsEndedMax'],
  ['Size of an argument, result or item of a user process', 'src/platform/processes.ts', 'relayedBytesMax'],
  ['Calls and streams of a user process at once', 'src/compute/user-processes/server.ts', 'relayedCallsMax'],
  ['Arguments of those calls together', 'src/compute/user-processes/server.ts', 'heldBytesMax'],
  ['Ranks of a gang', 'src/cli/compute/needs.ts', 'ranksMax'],
  ['Programs of one `runTogether`', 'src/compute/together/client.ts', 'programsTogetherMax'],
  [
    'Time that a member keeps a process reserved for `runTogether`',
    'src/compute/programs/program-table.ts',
    'reservationMsMax',
  ],
  ['Size of a module that is sent, with its imports', 'src/core/contents/interface.ts', 'contentBytesMax'],
  ['Files of a module that is sent', 'src/compute/node/bundles/archive.ts', 'bundleFilesMax'],
  ['Sent modules that have jobs at one member', 'src/compute/jobs/sent-pools.ts', 'sentPoolsMax'],
  ['Names in a working folder that is copied', 'src/compute/node/working-folders/folder-copy.ts', 'copiedNamesMax'],
  ['Size of a working folder that is copied', 'src/compute/node/working-folders/folder-copy.ts', 'copiedBytesMax'],
  ['Attempts of a recipe of `cardumen-sh`', 'src/cli/compute/recipe-shell.ts', 'recipeAttemptsMax'],
  ['Runs of `exec -n` at a time', 'src/cli/compute/exec-command.ts', 'atOnceDefault'],
  ['Line that `exec -n` keeps whole', 'src/compute/node/programs/whole-lines.ts', 'lineBytesMax'],
  ['Time that one job may block the others on its thread', 'src/compute/jobs/blocked-thread.ts', 'repeatableWaitsMs'],
  [
    'Threads for functions with `once` steps, beyond the number of ordinary ones',
    'src/compute/jobs/job-pool.ts',
    'reservedThreadsMax',
  ],
  [
    'Extra threads for jobs that have lost one thread, and for those that have lost more',
    'src/compute/jobs/job-pool.ts',
    'threadsPerLaneMax',
  ],
  ['Durable runs on the threads of a member', 'src/platform/workers.ts', 'executionsMax'],
  ['Records of a durable run', 'src/work/model/journal.ts', 'entriesMax'],
  ['Size of an event', 'src/platform/run-output.ts', 'eventBytesMax'],
  ['Bundle of a pinned function', 'src/work/runs/code/bundle-rows.ts', 'storedBundleBytesMax'],
  ['Bundles that a member executes at a time', 'src/compute/jobs/sent-pools.ts', 'sentPoolsMax'],
  ['Events of a run', 'src/platform/run-output.ts', 'eventsBytesMax'],
  ['Log of a run', 'src/platform/run-output.ts', 'logBytesMax'],
  ['Characters in the name of a step', 'src/work/replay/step-requests.ts', 'nameLengthMax'],
  ['Arguments of a schedule', 'src/work/schedules/client.ts', 'argsBytesMax'],
  ['Waiting runs of a schedule without a report', 'src/work/schedules/inspect.ts', 'unreportedRunsMax'],
  ['Items of `step.map` at once', 'src/work/replay/step-map.ts', 'concurrencyMax'],
  ['Forks that share the undos of an unfinished run', 'src/work/runs/undos/shared-steps.ts', 'peersMax'],
  ['Tags of a run', 'src/work/model/job-options.ts', 'tagsMax'],
  ['Tags that a child inherits', 'src/work/runs/state/inherited-tags.ts', 'inheritedTagsMax'],
  ['Digits of a whole number in JSON', 'src/base/exact-json.ts', 'wholeDigitsMax'],
  ['Body that `tokenHandler` takes', 'src/http/token-handler.ts', 'bodyBytesMaxDefault'],
  ['Key of a run', 'src/work/model/run-keys.ts', 'plainCharactersMax'],
  ['Name or key of a message', 'src/work/message-definition.ts', 'nameCharactersMax'],
  ['Messages that a run has not received', 'src/work/runs/wait/inbox-messages.ts', 'unreadMessagesMax'],
  ['Other values under the key of an unread message', 'src/work/runs/wait/spare-messages.ts', 'sparesMax'],
  ['Size of a segment', 'src/files/memory/interface.ts', 'segmentBytesMax'],
  [
    'One read, write or update of shared memory, or all writes under one lock',
    'src/files/memory/interface.ts',
    'accessBytesMax',
  ],
  [
    'Pages of one segment or mapped file in memory, by default',
    'src/files/memory/interface.ts',
    'residentBytesDefault',
  ],
  ['Writes to a region under one lock', 'src/files/memory/interface.ts', 'changesMax'],
  ['Writers of shared memory in one process at once', 'src/files/memory/pager.ts', 'writersAtOnceMax'],
  ['Time that a refused staged write is listed', 'src/core/store/staged-sweep.ts', 'refusalsKeptDays'],
  ['Time that an ended run is kept', 'src/work/model/run-retention.ts', 'retentionDaysDefault'],
  ['State of an object, or a result', 'src/work/objects/object-state.ts', 'stateBytesMax'],
  ['Time for a handler of an object', 'src/work/objects/live-object.ts', 'timeLimitMsDefault'],
  ["Objects of a service in a member's memory", 'src/core/naming/resources/owned-resources.ts', 'activeMaxDefault'],
  [
    'Calls of one member that wait at one owner for guards or transactions',
    'src/work/objects/waiting-calls.ts',
    'waitingCallsMax',
  ],
  ['Transactions that one member runs at once', 'src/work/objects/waiting-calls.ts', 'attemptsAtOnceMax'],
  ['Runs that one call starts', 'src/work/objects/handler-invocation.ts', 'startsPerCallMax'],
  ['Objects in a transaction', 'src/work/objects/transaction-attempt.ts', 'objectsPerTransactionMax'],
  ['Size of an argument, result or item between systems', 'src/gateway/gateway-wire.ts', 'gatewayBodyBytesMax'],
  ['Connections of one grant to a gateway', 'src/gateway/gateway-server.ts', 'connectionsPerGrantMax'],
  ['Connections to a gateway that have shown no invitation', 'src/gateway/gateway-server.ts', 'strangersMax'],
  ['Time to connect to a gateway and show an invitation', 'src/gateway/gateway-wire.ts', 'greetingMsMax'],
  ['Silence on a connection between gateways', 'src/gateway/gateway-wire.ts', 'silenceMsMax'],
  [
    'Cancelled calls between two gateways in a second, after a first 10,000',
    'src/gateway/gateway-wire.ts',
    'resetsPerSecondMax',
  ],
  ['Threads of a process, and of others that use its locks', 'src/threads/memory/arena.ts', 'partiesMax', 1],
  ['Locks, semaphores, events and the like of a process', 'src/threads/memory/arena.ts', 'primitivesMax', 1],
  ['Stack of a thread', 'src/threads/running/thread.ts', 'stackMegabytesMax'],
  ['Threads of a pool', 'src/threads/pools/pool-options.ts', 'threadsOfPoolMax'],
  ['Tasks that wait for a pool', 'src/threads/pools/pool-options.ts', 'queueMaxDefault'],
  [
    'Requests of a team, dispatcher or pipeline without an answer',
    'src/threads/pools/organisation.ts',
    'requestsMaxDefault',
  ],
  ['Arguments or result of a process', 'src/threads/processes/process-messages.ts', 'processMessageBytesMax'],
  [
    'Each output that `run` of `cardumen/threads` keeps',
    'src/threads/processes/run-program.ts',
    'outputBytesMaxDefault',
  ],
  ['Messages in a channel', 'src/threads/processes/channel.ts', 'capacityDefault'],
  ['Size of a message in a channel', 'src/threads/processes/channel.ts', 'messageBytesMaxDefault'],
  [
    'Size of one array, struct, ring, queue or map in shared memory',
    'src/threads/data/claimed-memory.ts',
    'memoryBytesMax',
  ],
  ['Size of a ring; a message takes at most a quarter of it', 'src/threads/data/ring.ts', 'defaultCapacityBytes'],
  ['Items of a queue', 'src/threads/data/bounded-queue.ts', 'defaultCapacity'],
  ['Simulated members', 'src/simulator/members/member-scenario.ts', 'membersMax'],
  ['Disk of a simulated member', 'src/simulator/disk/virtual-disk.ts', 'diskBytesDefault'],
  ['Operations in a history', 'src/simulator/checkers/history-recorder.ts', 'recordedOperationsMax'],
  ['Steps of a search for a valid order', 'src/simulator/checkers/linearizable.ts', 'configurationsMax'],
  ['Events of a trace in one picture', 'src/simulator/traces/trace-window.ts', 'windowEventsMax'],
  ['Attempts of a step in a timeline', 'src/work/runs/read/run-timeline.ts', 'recordsPerStepMax'],
  [
    'Failed attempts of a whole run whose errors are kept',
    'src/work/runs/decide/owner-decisions.ts',
    'failedAttemptsMax',
  ],
  ['Run of a seed in the console', 'src/console/traces/seed-runs.ts', 'seedRunMsMax'],
  ['Body of an HTTP request', 'src/http/http-handler.ts', 'bodyBytesMaxDefault'],
  ['Calls and streams of an HTTP handler at once', 'src/http/http-handler.ts', 'callsAtOnceMax'],
  ['Time that an HTTP client may leave a stream unread', 'src/http/http-responses.ts', 'unreadMsMax'],
  ['Headers of an HTTP request', 'src/http/http-listener.ts', 'headerBytesMax'],
  ['Time for those headers to arrive', 'src/http/http-listener.ts', 'headersMsMax'],
  ['Time for a whole HTTP request to arrive', 'src/http/http-listener.ts', 'requestMsMax'],
  ['Time that an HTTP connection may be idle', 'src/http/http-listener.ts', 'idleMsMax'],
  ['Time for the rest of a refused body', 'src/http/request-body.ts', 'refusedBodyMsMax'],
  ['Connections to an HTTP port', 'src/http/http-listener.ts', 'connectionsMax'],
  ['Search for deleted files in the console', 'src/console/files/files-operations.ts', 'deletedSearchMsMax'],
  ['WebDAV requests of a gateway at once', 'src/http/dav/dav-handler.ts', 'requestsAtOnceMax'],
  ['Pause in a WebDAV upload, or time for another body', 'src/http/dav/dav-handler.ts', 'bodyPauseMsMax'],
  ['XML in a WebDAV request', 'src/http/dav/dav-xml.ts', 'xmlBytesMax'],
  ['Elements in that XML', 'src/http/dav/dav-xml.ts', 'elementsMax'],
  ['WebDAV properties of a file or folder', 'src/http/dav/property-table.ts', 'propertiesBytesMax'],
  ['Time that a listing waits for checksums', 'src/http/dav/checksum-table.ts', 'checksumWaitMsMax'],
  ['WebDAV locks of a system', 'src/http/dav/dav-lock-table.ts', 'locksMax'],
  ['Time of a WebDAV lock', 'src/http/dav/lock-methods.ts', 'lockMsMax'],
]
/** Figures elsewhere on the page. `#` stands for the figure with its unit. */
const limitsInText: readonly (readonly [phrase: string, file: string, name: string])[] = [
  ['Of every # handlers', 'src/protocols/rpc/mailbox.ts', 'handlersPerSpare'],
  ['keeps # of items', 'src/protocols/rpc/state.ts', 'retainedBytesMax'],
  ['at most # items', 'src/kernel/calls/stream-share.ts', 'itemsPerTurn'],
  [': # messages or', 'src/kernel/links/link-peer.ts', 'messagesPerTurn'],
  ['messages or # ms', 'src/kernel/links/link-opening.ts', 'deliveringMsMax'],
  ['at most # links', 'src/kernel/links/links.ts', 'linksPerPeerMax'],
  [' # of partly received', 'src/base/frames/cells.ts', 'streamBytesPerPriorityMax'],
  ['one peer, after a first # ', 'src/kernel/capabilities/refusals.ts', 'refusedBurstMax'],
  ['a pause of # ms', 'src/kernel/links/link-opening.ts', 'throttledRestMs'],
  ['After # of those', 'src/kernel/links/arrivals.ts', 'strangeBurstMax'],
  ['grow by more than #.', 'test/kernel/floods/floods.test.ts', 'grownBytesMax'],
]

const unitSizes: Readonly<Record<string, number>> = { s: 1_000, KiB: 1_024, MiB: 1_048_576, GiB: 1_073_741_824 }
const figurePattern = String.raw`\d+(?:,\d{3})*(?:\.\d+)?(?: (?:${Object.keys(unitSizes).join('|')})\b)?`

/** @throws Error if the page and the lists above do not have the same limits. */
export function rewriteLimits(page: string): string {
  const missing = new Map(limits.map((limit) => [withoutFigures(limit[0]), limit]))
  let text = page.replace(/^\| (?!what \|)(.+?) \| (.+?) \|/gm, (_, what: string, cell: string) => {
    const [, file, name, reserved = 0] = missing.get(withoutFigures(what)) ?? []
    if (file === undefined || name === undefined || !/^\d/.test(cell))
      throw new Error(`The limit "${what}" needs a figure on the page, and its constant in ${thisFile}.`)
    missing.delete(withoutFigures(what))
    const value = constantOf(file, name) - reserved
    return `| ${what} | ${cell.replace(new RegExp(figurePattern), (old) => figureLike(old, value))} |`
  })
  for (const [what] of missing.values()) throw new Error(`docs/reference/limits.md needs a row for "${what}".`)
  for (const [phrase, file, name] of limitsInText) {
    const [before = '', after = ''] = phrase.split('#').map((words) => words.replace('.', '\\.'))
    const pattern = new RegExp(`(?<=${before})${figurePattern}(?=${after})`)
    if (!pattern.test(text))
      throw new Error(`docs/reference/limits.md no longer says "${phrase}": correct ${thisFile}.`)
    text = text.replace(pattern, (old) => figureLike(old, constantOf(file, name)))
  }
  return text
}

/** Writes a value in the unit of the figure that it replaces. */
function figureLike(old: string, value: number): string {
  const [, unit] = old.split(' ')
  const figure = (value / (unitSizes[unit ?? ''] ?? 1)).toLocaleString('en-US', { maximumFractionDigits: 20 })
  return unit === undefined ? figure : `${figure} ${unit}`
}

function withoutFigures(what: string): string {
  return what.replace(/\d[\d,]*/g, '#')
}

/** The value of a constant or field, which is a number or a product of numbers. */
function constantOf(file: string, name: string): number {
  const text = readFileSync(join(root, file), 'utf8')
  const [, value = ''] = new RegExp(`\\b${name}(?: =|:) (\\d[\\w *.]*)(?=[,;\\n])`).exec(text) ?? []
  const factors = value.replaceAll('_', '').replace('mebibyte', '1048576').split(' * ')
  const result = factors.reduce((product, factor) => product * Number(factor || Number.NaN), 1)
  if (Number.isNaN(result)) throw new Error(`${file} has no number named ${name}: correct ${thisFile}.`)
  return result
}
