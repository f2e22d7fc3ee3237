from lines import serve

serve(int)  # Replies with the number that it was sent.
