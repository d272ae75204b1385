/** `cardumen work views`: creates the SQL views in PostgreSQL, or names the file of SQLite that has them. */
import { usageError } from '../../admin/errors.ts'
import { stateFiles } from '../../engines/sqlite/state-files.ts'
import { engineAddressOf, isHostFolder, postgresAddressOf, stateFolderOf } from '../../core/node/local/state-folder.ts'
import { defineCommand, jsonOption, option } from '../shell/command.ts'
import { print, printUnredacted } from '../shell/terminal.ts'
import { existingFolder } from '../system/backup-command.ts'

const subject = 'The views work_runs, work_steps, work_queues and work_demand'

export const viewsCommand = defineCommand({
  name: 'views',
  summary: 'create SQL views of runs, steps, queues and demand',
  description:
    'Creates read-only views in PostgreSQL, in a schema of their own. It is safe to repeat.\nWith SQLite it names the state file, and adds any view that the file lacks.',
  inputs: [option('--sql', 'only print the SQL for PostgreSQL, for an administrator').conflicts('json'), jsonOption],
  examples: [
    ['cardumen work views', 'create them, and say where they are'],
    ['cardumen work views --sql', 'if your role may not create a schema'],
  ],
  async run({ sql, json, ...options }) {
    const url = postgresAddressOf(options)
    if (url === undefined) {
      if (sql === true) throw usageError('--sql needs the URL of PostgreSQL in CARDUMEN_ENGINE.')
      const folder = stateFolderOf(options)
      if (engineAddressOf(options) !== undefined || isHostFolder(folder))
        throw usageError('SQL views need a system in SQLite, or the URL of PostgreSQL in CARDUMEN_ENGINE.')
      const file = stateFiles(existingFolder(folder)).database
      const { updateViews } = await import('../../engines/sqlite/sqlite-schema.ts')
      updateViews(file)
      return print(json === true ? JSON.stringify({ file }) : `${subject} are in ${file}`)
    }
    const [{ parsePostgresAddress }, { viewsScript }, { createViews }] = await Promise.all([
      import('../../engines/postgres/connection/postgres-address.ts'),
      import('../../engines/postgres/runs/views-sql.ts'),
      import('../../engines/postgres/create-views.ts'),
    ])
    const address = parsePostgresAddress(url)
    if (sql === true) return printUnredacted(viewsScript(address.schema))
    const schema = await createViews(address)
    print(json === true ? JSON.stringify({ schema }) : `${subject} are in the schema ${schema}.`)
  },
})
