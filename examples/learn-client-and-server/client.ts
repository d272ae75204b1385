/** A client that asks one question after another over one connection. It can run as a thread or as a process. */
import { connect, type Socket } from 'node:net'
import { createInterface } from 'node:readline'

/** Where a node listens. */
export interface Ports {
  readonly clients: number
  readonly neighbours: number
}

/** Sends questions over a connection. The answers arrive in the same order. */
export class Questions {
  readonly #socket: Socket
  readonly #waiting: ((answer: string) => void)[] = []

  constructor(socket: Socket) {
    this.#socket = socket
    createInterface(socket).on('line', (answer) => this.#waiting.shift()?.(answer))
  }

  ask(question: string): Promise<string> {
    const { promise, resolve } = Promise.withResolvers<string>()
    this.#waiting.push(resolve)
    this.#socket.write(`${question}\n`)
    return promise
  }

  close(): void {
    this.#socket.end()
  }
}

/** @returns the answers. */
export async function askMany(port: number, first: number, count: number): Promise<string[]> {
  const questions = new Questions(connect(port, '127.0.0.1'))
  const answers: string[] = []
  for (let number = first; number < first + count; number++) answers.push(await questions.ask(String(number)))
  questions.close()
  return answers
}
