/** Waits for something that sends no event, such as the end of a process that is not a child. */
const lookIntervalMs = 15

/** False if the time is up first. */
export async function until(isSo: () => boolean | Promise<boolean>, timeoutMs: number): Promise<boolean> {
  const deadlineMs = performance.now() + timeoutMs
  while (!(await isSo())) {
    if (performance.now() > deadlineMs) return false
    await new Promise((later) => setTimeout(later, lookIntervalMs))
  }
  return true
}
