/**
 * Gets variables past the shells that launch a command. dash drops every variable whose name is not an identifier, such
 * as the `BASH_FUNC_name%%` of an exported function. So each travels under another name, and `env` restores it last.
 */
const identifier = /^[A-Za-z_]\w*$/

export interface Launch {
  readonly command: readonly string[]
  readonly env: NodeJS.ProcessEnv
}

/** Returns what to give to the launcher. The process still becomes the command. */
export function pastShells({ command, env }: Launch): Launch {
  const dropped = Object.entries(env).filter(([name, value]) => value !== undefined && !identifier.test(name))
  if (dropped.length === 0) return { command, env }
  const carried = dropped.map(([name, value], at) => [`cardumen_carried_${at}`, `${name}=${value}`] as const)
  const words = [...carried.map(([name]) => `-u ${name}`), '--', ...carried.map(([name]) => `"\${${name}}"`)].join(' ')
  // `env` would take such a path for a variable.
  const rest = command[0]?.includes('=') === true ? '"$(command -pv nice)" -n 0 "$@"' : '"$@"'
  // With -S, `env` expands the words itself, so `ps` never shows the values. BusyBox lacks that option.
  const script = `/usr/bin/env -S -i 2>/dev/null && exec /usr/bin/env -S '${words}' ${rest}
exec /usr/bin/env ${words} ${rest}`
  return {
    command: ['/bin/sh', '-c', script, 'cardumen', ...command],
    env: { ...env, ...Object.fromEntries(carried) },
  }
}
