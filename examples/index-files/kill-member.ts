/** A job that kills the member that runs it: the way to send a signal on another host. */
export function killMember(): void {
  process.kill(process.pid, 'SIGKILL')
}
