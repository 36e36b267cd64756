"""The Celery job that drafts the answer to a ticket with a model."""
import os

from celery import Celery
from openai import OpenAI
from openai.types.chat import ChatCompletion

app = Celery("desk", broker=os.environ["QUEUE_URL"], backend=os.environ["QUEUE_URL"])
# The root logger keeps OpenTelemetry's handler.
app.conf.worker_hijack_root_logger = False
completions = OpenAI(base_url=os.environ["MODEL_URL"], api_key="unused", max_retries=0).chat.completions
# Otherwise the first job builds this type, and is slow.
ChatCompletion.model_rebuild()


@app.task(name="draft_answer")
def draft_answer(ticket, text):
    messages = [{"role": "system", "content": "You answer for a tea shop."}, {"role": "user", "content": text}]
    model = "large" if ticket % 4 == 0 else "small"
    return completions.create(model=model, messages=messages).choices[0].message.content
