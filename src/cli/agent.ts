/** The process of a host's agent. `up` starts it like a daemon; `cardumen host serve` runs it in the foreground. */
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { ignoreLogErrors, logFormatOf, setLogFormat } from '../system/node/daemons/daemon-log.ts'
import { keepLogShort } from '../system/node/daemons/log-rotation.ts'
import { agentName } from '../core/node/local/daemon-records.ts'
import { stateFolderOf } from '../core/node/local/state-folder.ts'
import { runAgent } from './hosts/run-agent.ts'
import { Interruption } from './shell/interruption.ts'

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { values } = parseArgs({
    options: { home: { type: 'string' }, system: { type: 'string' }, tied: { type: 'boolean' } },
  })
  process.title = `cardumen ${agentName}`
  ignoreLogErrors()
  setLogFormat(agentName, logFormatOf())
  keepLogShort(stateFolderOf(values), agentName)
  const orphaned = new AbortController()
  if (values.tied === true) process.stdin.once('end', () => orphaned.abort()).resume()
  await runAgent(stateFolderOf(values), AbortSignal.any([new Interruption().signal, orphaned.signal]))
  process.exit(0)
}
