/** Stands for the client of a payment provider, which charges once for each key. */
export async function charge(item: string, key: string): Promise<string> {
  console.log(`charged for ${item}`)
  return `receipt ${key}`
}
