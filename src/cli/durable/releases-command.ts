/** `cardumen work releases`: which releases of each module and work are alive, and which runs still need each. */
import { releaseNameOf, releaseStateOf } from '../../admin/release-labels.ts'
import type { VersionInUse } from '../../work/runs/read/inspect.ts'
import { defineCommand, option } from '../shell/command.ts'
import { timeText } from '../shell/printed-facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print } from '../shell/terminal.ts'

const keysShownMax = 3

export const releasesCommand = defineCommand({
  name: 'releases',
  summary: 'show which releases are alive, and which runs need each',
  description:
    'Lists the versions of each module and work that a member has, or that unfinished runs were last executed on, newest first.\nA run needs a version if it is pinned to it, or has been found to fit no other live one. A run that sleeps is tried only when it wakes: "cardumen work check" tries all at once.',
  inputs: [option('--json', 'print JSON, one line per version')],
  examples: [['cardumen work releases', 'whether the old release can be stopped']],
  exitCodes: '0 done, 2 wrong usage, 3 there is no system.',
  async run({ json, ...options }) {
    const { versionsInUse } = await import('../../work/runs/read/inspect.ts')
    await using system = await joinExisting(options)
    const { member } = system.internals
    const { workers } = system.internals.work
    const versions = await versionsInUse(member.engine, workers, (count) => note(`${count} runs read…`))
    if (json === true) for (const version of versions) print(JSON.stringify(version))
    else if (versions.length === 0) note('No member has durable functions, and no run is unfinished.')
    else print(tableOf(columns, versions))
  },
})

function neededText({ needed, neededBy }: VersionInUse): string {
  const more = needed > keysShownMax ? ` and ${needed - keysShownMax} more` : ''
  return neededBy.slice(0, keysShownMax).join(', ') + more
}

const columns: readonly Column<VersionInUse>[] = [
  { title: 'MODULE', isWhole: true, cell: ({ module }) => module },
  { title: 'RELEASE', cell: releaseNameOf },
  { title: 'STATE', cell: releaseStateOf },
  { title: 'APPEARED', cell: ({ appearedAtMs }) => (appearedAtMs === undefined ? '' : timeText(appearedAtMs)) },
  { title: 'MEMBERS', cell: ({ members }) => String(members.length) },
  { title: 'RUNS', cell: ({ runs }) => String(runs) },
  { title: 'NEEDED BY', isProse: true, cell: neededText },
]
