/**
 * `cardumen doctor`: checks whether this machine has everything that members need, and suggests how to fix what is missing.
 *
 * The checks are in `doctor-checks.ts`. This command prints each result as soon as it is known, and fails if a check fails.
 */
import { hiddenFields } from '../../admin/hiding.ts'
import { defineCommand, jsonOption, option, type StandardOptions } from '../shell/command.ts'
import { usageError } from '../../admin/errors.ts'
import type { Finding } from '../../admin/finding.ts'
import { exitCode } from '../shell/exit-code.ts'
import { wrapped } from '../shell/table.ts'
import { print, printUnredacted, type Style, styled, terminalWidth } from '../shell/terminal.ts'

const indentation = '      '
const styles: Readonly<Record<Finding['result'], Style>> = { ok: 'green', warn: 'yellow', fail: 'red' }

export const doctorCommand = defineCommand({
  name: 'doctor',
  summary: 'check this machine, the state folder and the engine',
  description:
    'Checks Node, the state folder and its disk, sockets, members, the homes of several people, large values, the rows of durable work, logs, the clock, memory and cores,\nand warns of each problem that "cardumen status" shows.\nWith PostgreSQL, also its version, standbys, locks, fsync, free connections, oldest snapshot, dead rows, pooler and flush time.\nOn an enrolled host, also its certificates, address and agent, the version, space and certificate of each node of etcd,\nand the way to the other hosts and their clocks.\nExits with 1 if a check fails; warnings do not count as failures.',
  inputs: [
    jsonOption,
    option(
      '--upgrade-sql',
      "only print the SQL that installs this version's tables and procedures in PostgreSQL, for an administrator",
    ),
  ],
  examples: [
    ['cardumen doctor', 'one line per check'],
    ['cardumen doctor --home /mnt/fast/state', 'check another folder before you use it'],
  ],
  async run(options) {
    if (options.upgradeSql === true) return await printUpgradeSql(options)
    const { findings } = await import('./doctor-checks.ts')
    const found: Finding[] = []
    for await (const finding of findings(options)) {
      found.push(finding)
      if (options.json !== true) tell(finding)
    }
    if (options.json === true) print(JSON.stringify(found))
    return found.some((finding) => finding.result === 'fail') ? exitCode.failed : exitCode.ok
  },
})

/** It needs only the schema's name, so it does not connect. */
async function printUpgradeSql(options: StandardOptions): Promise<void> {
  const [{ postgresAddressOf }, { parsePostgresAddress }, { upgradeScript }] = await Promise.all([
    import('../../core/node/local/state-folder.ts'),
    import('../../engines/postgres/connection/postgres-address.ts'),
    import('../../engines/postgres/postgres-schema.ts'),
  ])
  const url = postgresAddressOf(options)
  if (url === undefined) throw usageError('--upgrade-sql needs the URL of PostgreSQL in CARDUMEN_ENGINE.')
  printUnredacted(upgradeScript(parsePostgresAddress(url).schema))
}

function tell({ check, result, detail, next }: Finding): void {
  const told = (text: string): string => wrapped(text, terminalWidth() - indentation.length, indentation)
  print(
    `${styled(styles[result], result.padEnd(4))}  ${told(`${styled('bold', check)}: ${hiddenFields().inText(detail)}`)}`,
  )
  if (next !== undefined) print(indentation + told(`${styled('dim', 'next:')} ${next}`))
}
