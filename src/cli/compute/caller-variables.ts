/** The variables of this command that make sense on another host. */
import process from 'node:process'

/** These describe a host, so each host keeps its own. */
const hostVariable = /^(?:CARDUMEN_.*|XDG_.*|HOME|HOSTNAME|LOGNAME|USER|PWD|OLDPWD|TMPDIR|NODE_COMPILE_CACHE)$/

export function callerVariables(): [name: string, value: string][] {
  return Object.entries(process.env).flatMap(([name, value = '']) => (hostVariable.test(name) ? [] : [[name, value]]))
}
