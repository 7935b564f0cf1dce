/** Subscribes to the events of `concord up` while the view is open, and resumes after a lost connection. */
import { useEffect, useState } from "preact/hooks";
import { readEvents, type StreamEvent } from "../../client/sdk/watch.ts";
import type { ApiClient } from "../request.ts";
import type { ClusterSnapshot } from "./cluster.ts";
import { beginStory, addEvent, type ClusterEvent, type Story } from "./story.ts";

const RECONNECT_MS = 1_000;
const BATCH_MS = 60;

export function useStory(client: ApiClient): { readonly story: Story | undefined; readonly isConnected: boolean } {
  const [story, setStory] = useState<Story>();
  const [isConnected, setConnected] = useState(true);
  useEffect(() => {
    const controller = new AbortController();
    let current: Story | undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const onEvent = ({ id, event, data }: StreamEvent): void => {
      if (data === "") return;
      const payload = JSON.parse(data) as ClusterEvent["data"] & { readonly state: ClusterSnapshot };
      if (event === "begin") current = beginStory(payload.state);
      else if (current !== undefined) current = addEvent(current, { id, event, data: payload });
      // Batch renders, especially for the backlog that arrives on connecting.
      timer ??= setTimeout(() => {
        timer = undefined;
        setStory(current);
      }, BATCH_MS);
    };
    const listen = async (): Promise<void> => {
      let lastId = "";
      while (!controller.signal.aborted) {
        const chunks = await client.stream("up/events", controller.signal, lastId);
        const isOpen = !("ok" in chunks);
        setConnected(isOpen);
        try {
          if (isOpen) for await (const event of readEvents(chunks)) onEvent({ ...event, id: (lastId = event.id) });
        } catch {
          // The connection was lost. The loop reconnects.
        }
        setConnected(false);
        if (!controller.signal.aborted) await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
      }
    };
    void listen();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [client]);
  return { story, isConnected };
}
