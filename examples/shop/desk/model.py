"""A mock of OpenAI's chat completions. The model "large" is slow, and an urgent ticket gets status 429."""
import os
import time

from flask import Flask, request

app = Flask("model")


@app.post("/v1/chat/completions")
def complete():
    model, messages = request.json["model"], request.json["messages"]
    if "urgent" in messages[-1]["content"]:
        return {"error": {"message": "Rate limit reached", "type": "requests", "code": "rate_limit_exceeded"}}, 429
    time.sleep(1.5 if model == "large" else 0.05)
    tokens = 60 if model == "large" else 20
    message = {"role": "assistant", "content": "Steep it for three minutes at 80 °C."}
    return {
        "id": f"chatcmpl-{time.time_ns()}",
        "object": "chat.completion",
        "created": int(time.time()),
        "model": model,
        "choices": [{"index": 0, "message": message, "finish_reason": "stop"}],
        "usage": {"prompt_tokens": 30, "completion_tokens": tokens, "total_tokens": 30 + tokens},
    }


app.run("127.0.0.1", int(os.environ["PORT"]))
